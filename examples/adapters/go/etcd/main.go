// The adapter for the Mutex of etcd's Go client. Run it with `--backend etcd`.
package main

import (
	"context"
	"errors"
	"time"

	"flashlock/adapters/kit"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

func start(servers []string, lease time.Duration) (kit.Acquire, error) {
	client, err := clientv3.New(clientv3.Config{Endpoints: servers})
	if err != nil {
		return nil, err
	}

	return func(ctx context.Context, attempt kit.Attempt) (*kit.Hold, error) {
		// A mutex belongs to its session, so each owner needs its own.
		session, err := concurrency.NewSession(client, concurrency.WithTTL(int(lease.Seconds())))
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
			return nil, errors.Join(err, session.Close())
		}

		release := func() error {
			return errors.Join(mutex.Unlock(context.Background()), session.Close())
		}
		isHeld := func() (bool, error) {
			result, err := client.Txn(context.Background()).If(mutex.IsOwner()).Commit()
			return err == nil && result.Succeeded, err
		}
		return &kit.Hold{Release: release, IsHeld: isHeld, Token: mutex.Header().Revision, Lost: session.Done()}, nil
	}, nil
}

func main() {
	kit.Serve(kit.Library{
		Name:         "etcd Go client",
		Module:       "go.etcd.io/etcd/client/v3",
		Settings:     "concurrency.Mutex, on a session per owner with TTL = lease",
		Capabilities: []string{"renewal", "fencing_token", "loss_notification", "is_held", "cancel", "try_once"},
	}, start)
}
