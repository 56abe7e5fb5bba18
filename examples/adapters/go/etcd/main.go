// The adapter for the Mutex of etcd's Go client. Run it with `--backend etcd`.
//
// Each hold has its own session. With the argument `keep-session`, and in a comparison, an owner keeps its
// session instead. The argument `keepalive` makes the client ping its servers, as etcdctl does.
package main

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"time"

	"flashlock/adapters/kit"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// defaultLease is the TTL of a session without options, whose constant is private.
const defaultLease = 60 * time.Second

// These are the defaults of etcdctl. gRPC raises the time to its minimum of 10 s.
const (
	keepAliveTime    = 2 * time.Second
	keepAliveTimeout = 6 * time.Second
)

// removedKey is the key of a mutex that has removed its entry from the queue.
const removedKey = "\x00"

var hasKeepAlive = slices.Contains(os.Args, "keepalive")

// sessions maps each persistent owner to its latest session.
var sessions sync.Map

// open returns the session of an owner, and the function that ends its use for one hold. A mutex
// belongs to its session, so owners cannot share one.
func open(client *clientv3.Client, owner string, lease time.Duration) (*concurrency.Session, func() error, error) {
	keep := func() error { return nil }
	if kept, ok := sessions.Load(owner); ok && kept.(*concurrency.Session).Ctx().Err() == nil {
		return kept.(*concurrency.Session), keep, nil
	}
	session, err := concurrency.NewSession(client, concurrency.WithTTL(int(lease.Seconds())))
	if err != nil {
		return nil, nil, err
	}
	if owner == "" {
		return session, session.Close, nil
	}
	sessions.Store(owner, session)
	return session, keep, nil
}

// grantedLease returns what the server makes of a requested lease: whole seconds, and at least its minimum.
func grantedLease(client *clientv3.Client, requested time.Duration) (time.Duration, error) {
	grant, err := client.Grant(context.Background(), int64(requested.Seconds()))
	if err != nil {
		return 0, err
	}
	_, err = client.Revoke(context.Background(), grant.ID)
	return time.Duration(grant.TTL) * time.Second, err
}

func start(servers []string, lease time.Duration) (kit.Acquire, error) {
	config := clientv3.Config{Endpoints: servers}
	if hasKeepAlive {
		config.DialKeepAliveTime = keepAliveTime
		config.DialKeepAliveTimeout = keepAliveTimeout
	}
	client, err := clientv3.New(config)
	if err != nil {
		return nil, err
	}
	if kit.UsesDefaults() {
		if lease, err = grantedLease(client, lease); err != nil {
			return nil, err
		}
		kit.ReportLease(lease)
	}

	return func(ctx context.Context, attempt kit.Attempt) (*kit.Hold, error) {
		session, end, err := open(client, attempt.Owner, lease)
		if err != nil {
			return nil, err
		}
		mutex := concurrency.NewMutex(session, "/locks/"+attempt.Name)
		lock := mutex.Lock
		if attempt.Wait == 0 {
			lock = mutex.TryLock
		}
		// A failed call may leave its entry in the queue, which would block everyone for as long as the
		// session lives. A verification should find that. In a comparison the session is closed, as an
		// application would close it, and its owner gets a new one.
		finish := func(err error) error {
			if kit.UsesDefaults() && mutex.Key() != removedKey {
				return errors.Join(err, session.Close())
			}
			return errors.Join(err, end())
		}
		if err := lock(ctx); err != nil {
			if errors.Is(err, concurrency.ErrLocked) || ctx.Err() != nil {
				err = nil
			}
			return nil, finish(err)
		}

		release := func() error {
			return finish(mutex.Unlock(context.Background()))
		}
		isHeld := func() (bool, error) {
			result, err := client.Txn(context.Background()).If(mutex.IsOwner()).Commit()
			return err == nil && result.Succeeded, err
		}
		return &kit.Hold{Release: release, IsHeld: isHeld, Token: mutex.Header().Revision, Lost: session.Done()}, nil
	}, nil
}

func main() {
	library := kit.Library{
		Name:         "etcd Go client",
		Module:       "go.etcd.io/etcd/client/v3",
		Settings:     "concurrency.Mutex, on a session per hold with TTL = lease",
		Capabilities: []string{"renewal", "fencing_token", "loss_notification", "is_held", "cancel", "try_once"},
		DefaultLease: defaultLease,
	}
	if slices.Contains(os.Args, "keep-session") || kit.UsesDefaults() {
		library.Settings = "concurrency.Mutex, on a session per owner with TTL = lease"
		library.Capabilities = append(library.Capabilities, "owners", "repeat_release")
	}
	client := "Defaults"
	if hasKeepAlive {
		client = "The keepalive of etcdctl (10 s + 6 s)"
		library.Settings += ", and the keepalive of etcdctl"
	}
	library.DefaultSettings = client + ", with a session per owner, replaced after its expiry or a failed call: " +
		"a waiter watches its predecessor; the lease is renewed every third"
	kit.Serve(library, start)
}
