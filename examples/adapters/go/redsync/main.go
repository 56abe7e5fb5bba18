// The adapter for redsync's Mutex. Run it with `--backend redlock`, `redis`, `redis-sentinel` or `redis-cluster`.
//
// The argument `read-timeout` shortens that of go-redis, and `fail-fast` sets WithFailFast.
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

var countsTries = slices.Contains(os.Args, "count-tries")
var hasReadTimeout = slices.Contains(os.Args, "read-timeout")

// remedies are the options that failfast.go adds, unless build.sh has removed that file for an early release.
var remedies []redsync.Option

// driver is a Redis client on which redsync runs.
type driver struct {
	name    string
	connect func(servers []string) ([]redis.Pool, error)
}

// redigoDriver works with every release, so a verification uses it unless it needs Sentinel or a Cluster.
var redigoDriver = driver{"Redigo", connectRedigo}

// documentedDriver is the one in redsync's README. goredis.go sets it, unless build.sh has removed that
// file for a release that predates go-redis 9.
var documentedDriver = redigoDriver

// needsDiscovery reports whether the client must find the master itself, which Redigo cannot.
func needsDiscovery() bool {
	return kit.Backend() == "redis-sentinel" || kit.Backend() == "redis-cluster"
}

func chooseDriver() driver {
	if kit.UsesDefaults() || needsDiscovery() {
		return documentedDriver
	}
	return redigoDriver
}

func connectRedigo(servers []string) ([]redis.Pool, error) {
	if needsDiscovery() {
		return nil, errors.New("this release of redsync cannot use the Sentinel and Cluster clients of go-redis 9")
	}
	var pools []redis.Pool
	for _, url := range servers {
		dial := func() (client.Conn, error) { return client.DialURL(url) }
		pools = append(pools, redigo.NewPool(&client.Pool{MaxIdle: 8, Dial: dial}))
	}
	return pools, nil
}

// isTaken reports whether the last try found the lock taken. Early releases lack the types of these errors.
func isTaken(err error) bool {
	return err != nil && strings.Contains(err.Error(), "lock already taken")
}

func start(servers []string, lease time.Duration) (kit.Acquire, error) {
	pools, err := chooseDriver().connect(servers)
	if err != nil {
		return nil, err
	}
	locks := redsync.New(pools...)

	return func(ctx context.Context, attempt kit.Attempt) (*kit.Hold, error) {
		options := []redsync.Option{redsync.WithExpiry(lease)}
		options = append(options, remedies...)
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
	capabilities := []string{"is_held", "extend", "repeat_release", "redis_cluster"}
	if !countsTries {
		capabilities = append(capabilities, "cancel")
	}
	driverName := chooseDriver().name
	settings := "Defaults"
	if hasReadTimeout {
		settings = "ReadTimeout = 500 ms, and otherwise defaults"
	} else if remedies != nil {
		settings = "WithFailFast, and otherwise defaults"
	}
	kit.Serve(kit.Library{
		Name:         "redsync",
		Module:       "github.com/go-redsync/redsync/v4",
		Settings:     "Mutex with expiry = lease, on " + driverName,
		Capabilities: capabilities,
		DefaultLease: defaultLease,
		DefaultSettings: settings + ", on " + driverName + ": a waiter tries 32 times, 50 to 250 ms apart; " +
			"the lease is not renewed",
	}, start)
}
