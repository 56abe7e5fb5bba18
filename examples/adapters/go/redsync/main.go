// The adapter for redsync's Mutex. Run it with `--backend redlock` or `--backend redis`.
//
// Early releases ignore the context while they wait. The argument `count-tries` limits their tries instead.
package main

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"flashlock/adapters/kit"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/redigo"
	client "github.com/gomodule/redigo/redis"
)

// retryDelay is the delay between tries in early releases.
const retryDelay = 500 * time.Millisecond

var countsTries = slices.Contains(os.Args, "count-tries")

func start(servers []string, lease time.Duration) (kit.Acquire, error) {
	var pools []redis.Pool
	for _, url := range servers {
		dial := func() (client.Conn, error) { return client.DialURL(url) }
		pools = append(pools, redigo.NewPool(&client.Pool{MaxIdle: 8, Dial: dial}))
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
	}, start)
}
