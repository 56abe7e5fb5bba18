// The adapter for rueidislock, with the options of its README. Run it with `--backend redis`.
package main

import (
	"context"
	"errors"
	"strings"
	"time"

	"flashlock/adapters/kit"

	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidislock"
)

func start(servers []string, lease time.Duration) (kit.Acquire, error) {
	locker, err := rueidislock.NewLocker(rueidislock.LockerOption{
		ClientOption:   rueidis.ClientOption{InitAddress: []string{strings.TrimPrefix(servers[0], "redis://")}},
		KeyValidity:    lease,
		KeyMajority:    1,
		NoLoopTracking: true,
	})
	if err != nil {
		return nil, err
	}

	return func(ctx context.Context, attempt kit.Attempt) (*kit.Hold, error) {
		lock := locker.WithContext
		if attempt.Wait == 0 {
			lock = locker.TryWithContext
		}
		held, unlock, err := lock(ctx, attempt.Name)
		if err == nil {
			return newHold(held, unlock), nil
		}
		if errors.Is(err, rueidislock.ErrNotLocked) || ctx.Err() != nil {
			return nil, nil
		}
		return nil, err
	}, nil
}

// newHold wraps a lock's context, which ends both when the lock is lost and when it is released.
func newHold(held context.Context, unlock context.CancelFunc) *kit.Hold {
	lost := make(chan struct{})
	stopWatching := context.AfterFunc(held, func() { close(lost) })
	return &kit.Hold{
		Lost:   lost,
		IsHeld: func() (bool, error) { return held.Err() == nil, nil },
		Release: func() error {
			stopWatching()
			unlock()
			return nil
		},
	}
}

func main() {
	kit.Serve(kit.Library{
		Name:         "rueidislock",
		Module:       "github.com/redis/rueidis",
		Settings:     "KeyValidity = lease, KeyMajority = 1 and NoLoopTracking",
		Capabilities: []string{"renewal", "loss_notification", "is_held", "cancel", "try_once"},
	}, start)
}
