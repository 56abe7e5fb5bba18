// The adapter for redsync's Mutex. Run it with `--backend redlock` or `--backend redis`.
//
// Early releases ignore the context while they wait. The argument `count-tries` limits their tries instead.
package main

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"time"

	"flashlock/adapters/kit"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/redigo"
	client "github.com/gomodule/redigo/redis"
)

// retryDelay is the delay between tries in early releases.
const retryDelay = 500 * time.Millisecond

// defaultLease is the expiry of a mutex without options, which has no constant.
const defaultLease = 8 * time.Second

// callersMax is the number of concurrent calls in a comparison.
const callersMax = 16

var countsTries = slices.Contains(os.Args, "count-tries")

// isTaken reports whether the last try found the lock taken. Early releases lack the types of these errors.
func isTaken(err error) bool {
	return err != nil && strings.Contains(err.Error(), "lock already taken")
}

func start(servers []string, lease time.Duration) (kit.Acquire, error) {
	// Redigo keeps no idle connection by default, so an application sizes the pool for its callers.
	idleMax := 8
	if kit.UsesDefaults() {
		idleMax = callersMax
	}
	var pools []redis.Pool
	for _, url := range servers {
		dial := func() (client.Conn, error) { return client.DialURL(url) }
		pools = append(pools, redigo.NewPool(&client.Pool{MaxIdle: idleMax, Dial: dial}))
	}
	locks := redsync.New(pools...)

	return func(ctx context.Context, attempt kit.Attempt) (*kit.Hold, error) {
		options := []redsync.Option{redsync.WithExpiry(lease)}
		if countsTries {
			options = append(options, redsync.WithTries(1+int(attempt.Wait/retryDelay)))
			ctx = context.Background()
		}
		mutex := locks.NewMutex(attempt.Name, options...)
		if err := mutex.LockContext(ctx); errors.Is(err, redsync.ErrFailed) || (err != nil && ctx.Err() != nil) {
			return nil, nil
		} else if kit.UsesDefaults() && isTaken(err) {
			return nil, nil
		} else if err != nil {
			return nil, err
		}
		release := func() error {
			_, err := mutex.Unlock()
			return err
		}
		return &kit.Hold{Release: release, IsHeld: mutex.Valid, Extend: mutex.Extend}, nil
	}, nil
}

func main() {
	capabilities := []string{"is_held", "extend", "repeat_release"}
	if !countsTries {
		capabilities = append(capabilities, "cancel")
	}
	kit.Serve(kit.Library{
		Name:         "redsync",
		Module:       "github.com/go-redsync/redsync/v4",
		Settings:     "Mutex with expiry = lease, on Redigo",
		Capabilities: capabilities,
		DefaultLease: defaultLease,
		DefaultSettings: "Defaults, on Redigo with 16 idle connections: a waiter tries 32 times, 50 to 250 ms apart; " +
			"the lease is not renewed",
	}, start)
}
