// Reproduces the defects of rueidislock, with the default validity of 5 s.
package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"log"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"flashlock/adapters/reproductions/verdict"

	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidislock"
)

var name = fmt.Sprint("reproduction-", os.Getpid())

// network opens the connections of one locker, and can slow them down or close them.
type network struct {
	isSlow atomic.Bool
	latest atomic.Pointer[connection]
}

type connection struct {
	net.Conn
	network *network
}

func (c *connection) Write(data []byte) (int, error) {
	if c.network.isSlow.Load() {
		time.Sleep(500 * time.Millisecond)
	}
	return c.Conn.Write(data)
}

func (n *network) dial(address string, dialer *net.Dialer, _ *tls.Config) (net.Conn, error) {
	socket, err := dialer.Dial("tcp", address)
	if err != nil {
		return nil, err
	}
	opened := &connection{socket, n}
	n.latest.Store(opened)
	return opened, nil
}

func (n *network) newLocker() rueidislock.Locker {
	address := strings.TrimPrefix(verdict.Servers()[0], "redis://")
	return verdict.Must(rueidislock.NewLocker(rueidislock.LockerOption{
		ClientOption:   rueidis.ClientOption{InitAddress: []string{address}, DialFn: n.dial, PipelineMultiplex: -1},
		KeyMajority:    1,
		NoLoopTracking: true,
	}))
}

func endsWithin(done <-chan struct{}, limit time.Duration) bool {
	select {
	case <-done:
		return true
	case <-time.After(limit):
		return false
	}
}

func renewalDrift() {
	var link network
	held, _, err := link.newLocker().WithContext(context.Background(), name)
	verdict.Check(err)

	link.isSlow.Store(true)
	verdict.Report(endsWithin(held.Done(), 40*time.Second), "small delays of renewals add up until the lock expires")
}

func blockedGate() {
	_, _, err := new(network).newLocker().WithContext(context.Background(), name)
	verdict.Check(err)

	var link network
	locker := link.newLocker()
	wait, giveUp := context.WithCancel(context.Background())
	go locker.WithContext(wait, name)
	for range 10 {
		time.Sleep(200 * time.Millisecond)
		link.latest.Load().Close()
	}
	time.Sleep(200 * time.Millisecond)
	giveUp()
	time.Sleep(5 * time.Second)

	returned := make(chan struct{})
	go func() {
		defer close(returned)
		locker.TryWithContext(context.Background(), name+"-other")
	}()
	verdict.Report(!endsWithin(returned, 15*time.Second), "after reconnects during a wait, calls for any name hang")
}

func main() {
	switch os.Args[1] {
	case "renewal-drift":
		renewalDrift()
	case "blocked-gate":
		blockedGate()
	default:
		log.Panic("unknown case ", os.Args[1])
	}
}
