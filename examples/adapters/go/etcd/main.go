// The adapter for the Mutex of etcd's Go client. Run it with `--backend etcd`.
//
// Each hold has its own session. With the argument `keep-session`, and in a comparison, an owner keeps its
// session instead.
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

// removedKey is the key of a mutex that has removed its entry from the queue.
const removedKey = "\x00"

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

func start(servers []string, lease time.Duration) (kit.Acquire, error) {
	client, err := clientv3.New(clientv3.Config{Endpoints: servers})
	if err != nil {
		return nil, err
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
		if err := lock(ctx); err != nil {
			if errors.Is(err, concurrency.ErrLocked) || ctx.Err() != nil {
				err = nil
			}
			// A wait that ends during its first request may leave an entry, which would block everyone
			// for as long as the session lives. A verification should find that, but it would stall a comparison.
			if kit.UsesDefaults() && mutex.Key() != removedKey {
				end = session.Close
			}
			return nil, errors.Join(err, end())
		}

		release := func() error {
			return errors.Join(mutex.Unlock(context.Background()), end())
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
		DefaultSettings: "Defaults, with a session per owner: a waiter watches its predecessor; " +
			"the lease is renewed every third",
	}
	if slices.Contains(os.Args, "keep-session") || kit.UsesDefaults() {
		library.Settings = "concurrency.Mutex, on a session per owner with TTL = lease"
		library.Capabilities = append(library.Capabilities, "owners", "repeat_release")
	}
	kit.Serve(library, start)
}
