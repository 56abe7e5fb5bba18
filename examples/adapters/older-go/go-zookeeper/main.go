// The adapter for go-zookeeper's Lock, which has no timeout. Run it with `--backend zookeeper`.
package main

import (
	"sync/atomic"
	"time"

	"flashlock/adapters/kit"

	"github.com/go-zookeeper/zk"
)

// sessionEnd holds the channel that is closed when the current session expires.
var sessionEnd atomic.Value

func onEvent(event zk.Event) {
	if event.State == zk.StateExpired {
		close(sessionEnd.Swap(make(chan struct{})).(chan struct{}))
	}
}

func start(servers []string, lease time.Duration) (kit.Acquire, error) {
	sessionEnd.Store(make(chan struct{}))
	connection, events, err := zk.Connect(servers, lease, zk.WithEventCallback(onEvent))
	if err != nil {
		return nil, err
	}
	for event := range events {
		if event.State == zk.StateHasSession {
			break
		}
	}

	return kit.Blocking(func(name string) (*kit.Hold, error) {
		lock := zk.NewLock(connection, "/go-zookeeper/"+name, zk.WorldACL(zk.PermAll))
		if err := lock.Lock(); err != nil {
			return nil, err
		}
		return &kit.Hold{Release: lock.Unlock, Lost: sessionEnd.Load().(chan struct{})}, nil
	}), nil
}

func main() {
	kit.Serve(kit.Library{
		Name:         "go-zookeeper",
		Module:       "github.com/go-zookeeper/zk",
		Settings:     "Lock with session timeout = lease, and an event callback",
		Capabilities: []string{"renewal", "loss_notification", "repeat_release"},
	}, start)
}
