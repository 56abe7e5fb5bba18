// The adapter for go-zero's RedisLock, which never waits. Run it with `--backend redis`.
//
// The argument `reentrant` is for the releases that count the acquisitions of a handle.
package main

import (
	"context"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"flashlock/adapters/kit"

	"github.com/zeromicro/go-zero/core/logx"
	"github.com/zeromicro/go-zero/core/stores/redis"
)

type ownedName struct{ owner, name string }

// handles maps an ownedName to its lock, which is the library's only notion of an owner.
var handles sync.Map

func start(servers []string, lease time.Duration) (kit.Acquire, error) {
	// The default logger writes to stdout.
	logx.Disable()
	store := redis.New(strings.TrimPrefix(servers[0], "redis://"))

	return func(_ context.Context, attempt kit.Attempt) (*kit.Hold, error) {
		lock := redis.NewRedisLock(store, attempt.Name)
		lock.SetExpire(int(lease.Seconds()))
		if attempt.Owner != "" {
			kept, _ := handles.LoadOrStore(ownedName{attempt.Owner, attempt.Name}, lock)
			lock = kept.(*redis.RedisLock)
		}
		if isGranted, err := lock.Acquire(); !isGranted {
			return nil, err
		}

		release := func() error {
			_, err := lock.Release()
			return err
		}
		return &kit.Hold{Release: release}, nil
	}, nil
}

func main() {
	capabilities := []string{"owners", "try_once"}
	if slices.Contains(os.Args, "reentrant") {
		capabilities = append(capabilities, "reentrancy")
	}
	kit.Serve(kit.Library{
		Name:         "go-zero",
		Module:       "github.com/zeromicro/go-zero",
		Settings:     "RedisLock with SetExpire(lease), to which the library adds up to 1 s",
		Capabilities: capabilities,
	}, start)
}
