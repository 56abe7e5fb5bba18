// The adapter for pglock. Run it with `--backend postgres`.
//
// The library takes over an abandoned lock only within a call that waits for a whole lease.
package main

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"time"

	"flashlock/adapters/kit"

	"cirello.io/pglock"
)

// heartbeatsPerLease is the ratio of the library's defaults.
const heartbeatsPerLease = pglock.DefaultLeaseDuration / pglock.DefaultHeartbeatFrequency

func start(servers []string, lease time.Duration) (kit.Acquire, error) {
	database, err := sql.Open("postgres", servers[0])
	if err != nil {
		return nil, err
	}
	client, err := pglock.New(database,
		pglock.WithLeaseDuration(lease), pglock.WithHeartbeatFrequency(lease/heartbeatsPerLease))
	if err != nil {
		return nil, err
	}
	// Another adapter may have created the table.
	if err := client.CreateTable(); err != nil {
		log.Print(err)
	}

	return func(ctx context.Context, attempt kit.Attempt) (*kit.Hold, error) {
		var options []pglock.LockOption
		if attempt.Wait == 0 {
			options = append(options, pglock.FailIfLocked())
		}
		lock, err := client.AcquireContext(ctx, attempt.Name, options...)
		if errors.Is(err, pglock.ErrNotAcquired) || (err != nil && ctx.Err() != nil) {
			return nil, nil
		} else if err != nil {
			return nil, err
		}

		isHeld := func() (bool, error) { return !lock.IsReleased(), nil }
		return &kit.Hold{Release: lock.Close, IsHeld: isHeld}, nil
	}, nil
}

func main() {
	kit.Serve(kit.Library{
		Name:         "pglock",
		Module:       "cirello.io/pglock",
		Settings:     "AcquireContext with lease duration = lease, and four heartbeats per lease",
		Capabilities: []string{"renewal", "is_held", "cancel", "try_once", "repeat_release"},
	}, start)
}
