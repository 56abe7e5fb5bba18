// Package kit is the adapter's side of the protocol in docs/tools/verify-reference.md.
package kit

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"
)

// Library describes the library under test.
type Library struct {
	Name string
	// Module is the path of the module whose version the report shows.
	Module       string
	Settings     string
	Capabilities []string
	// DefaultLease, unless it is zero, replaces the requested lease if UsesDefaults, and is reported.
	// The option --lease-ms of a comparison overrides it.
	DefaultLease time.Duration
	// DefaultSettings, unless it is empty, replaces Settings if UsesDefaults.
	DefaultSettings string
}

// Attempt is a request to acquire a lock.
type Attempt struct {
	Name string
	// Owner is empty for a new owner.
	Owner string
	Wait  time.Duration
}

// Hold is an acquired lock. Only Release is required.
type Hold struct {
	Release func() error
	IsHeld  func() (bool, error)
	Extend  func() (bool, error)
	Token   int64
	// Lost is closed when the library learns that the lock is lost.
	Lost <-chan struct{}
}

// Acquire returns nil if the lock stayed taken. Its context is cancelled when the caller gives up,
// and when a Wait above zero has passed. After a grant, the context lasts until the release,
// because some libraries renew the lock under it.
type Acquire func(context.Context, Attempt) (*Hold, error)

type request struct {
	ID         int64    `json:"id"`
	Op         string   `json:"op"`
	Backend    string   `json:"backend"`
	Servers    []string `json:"servers"`
	LeaseMs    int64    `json:"lease_ms"`
	Defaults   bool     `json:"defaults"`
	FixedLease bool     `json:"fixed_lease"`
	Name       string   `json:"name"`
	Owner      string   `json:"owner"`
	WaitMs     int64    `json:"wait_ms"`
	Hold       int64    `json:"hold"`
}

type message map[string]any

// call is one acquire request, from its arrival until it is refused or released.
type call struct {
	cancel context.CancelFunc
	hold   *Hold
	// held ends when the release begins.
	held    context.Context
	endHold context.CancelFunc
}

type server struct {
	acquire Acquire
	renews  bool
	mutex   sync.Mutex
	calls   map[int64]*call
	output  *json.Encoder
}

var input = json.NewDecoder(os.Stdin)

var readHello = sync.OnceValue(func() request {
	var hello request
	if err := input.Decode(&hello); err != nil {
		log.Fatal(err)
	}
	return hello
})

// UsesDefaults reports whether the library should run with its default settings, as `flashlock compare`
// requests. It may be called before Serve.
func UsesDefaults() bool {
	return readHello().Defaults
}

// Backend returns the kind of the servers, such as "redis-sentinel". It may be called before Serve.
func Backend() string {
	return readHello().Backend
}

// reportedLease is the lease in the reply to hello, unless it is zero.
var reportedLease time.Duration

// ReportLease lets the start function of Serve report that another lease is in effect in a comparison,
// such as one that the server has chosen.
func ReportLease(actual time.Duration) {
	reportedLease = actual
}

// Serve calls start with the servers and the lease, and then serves requests until stdin closes.
func Serve(library Library, start func(servers []string, lease time.Duration) (Acquire, error)) {
	hello := readHello()
	description := library.describe()
	lease := time.Duration(hello.LeaseMs) * time.Millisecond
	if hello.FixedLease {
		ReportLease(lease)
	} else if hello.Defaults && library.DefaultLease != 0 {
		lease = library.DefaultLease
		ReportLease(lease)
	}
	if hello.Defaults && library.DefaultSettings != "" {
		description["settings"] = library.DefaultSettings
	}

	acquire, err := start(hello.Servers, lease)
	if err != nil {
		log.Fatal(err)
	}
	if reportedLease != 0 {
		description["lease_ms"] = reportedLease.Milliseconds()
	}
	s := &server{
		acquire: acquire,
		renews:  slices.Contains(library.Capabilities, "renewal"),
		calls:   map[int64]*call{},
		output:  json.NewEncoder(os.Stdout),
	}
	s.reply(hello.ID, description, nil)

	for {
		var next request
		if err := input.Decode(&next); errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		s.dispatch(next)
	}
}

func (library Library) describe() message {
	capabilities := map[string]bool{}
	for _, name := range library.Capabilities {
		capabilities[name] = true
	}
	version := "unknown"
	if build, ok := debug.ReadBuildInfo(); ok {
		for _, module := range build.Deps {
			if module.Path == library.Module {
				version = strings.TrimPrefix(module.Version, "v")
			}
		}
	}
	return message{
		"protocol":     1,
		"name":         library.Name,
		"version":      version,
		"settings":     library.Settings,
		"capabilities": capabilities,
	}
}

func (s *server) dispatch(r request) {
	s.mutex.Lock()
	defer s.mutex.Unlock()

	target := s.calls[r.Hold]
	var ctx context.Context
	if r.Op == "acquire" {
		target = &call{}
		target.held, target.endHold = context.WithCancel(context.Background())
		ctx, target.cancel = context.WithCancel(context.Background())
		s.calls[r.ID] = target
	}
	go func() {
		fields, err := s.execute(ctx, r, target)
		s.reply(r.ID, fields, err)
	}()
}

func (s *server) execute(ctx context.Context, r request, target *call) (message, error) {
	switch r.Op {
	case "acquire":
		return s.wait(ctx, r, target)
	case "is_held":
		if target.hold.IsHeld == nil {
			return message{"held": true}, nil
		}
		held, err := target.hold.IsHeld()
		return message{"held": held}, err
	case "extend":
		extended, err := target.hold.Extend()
		return message{"extended": extended}, err
	case "release":
		return message{}, s.release(r.Hold, target)
	case "cancel":
		if target != nil {
			s.endWait(target)
		}
	}
	return message{}, nil
}

func (s *server) wait(ctx context.Context, r request, target *call) (message, error) {
	attempt := Attempt{Name: r.Name, Owner: r.Owner, Wait: time.Duration(r.WaitMs) * time.Millisecond}
	if attempt.Wait > 0 {
		defer time.AfterFunc(attempt.Wait, func() { s.endWait(target) }).Stop()
	}
	hold, err := s.acquire(ctx, attempt)
	if hold != nil {
		if s.accept(ctx, target, hold) {
			go s.forwardLoss(r.ID, target)
			return message{"acquired": true, "token": hold.Token}, nil
		}
		err = hold.Release()
	}

	target.cancel()
	s.forget(r.ID)
	return message{"acquired": false}, err
}

// endWait cancels the context of a call, unless the call has been granted.
func (s *server) endWait(target *call) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if target.hold == nil {
		target.cancel()
	}
}

// accept records a grant, unless the end of its wait may already have stopped its renewal.
func (s *server) accept(ctx context.Context, target *call, hold *Hold) bool {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if s.renews && ctx.Err() != nil {
		return false
	}
	target.hold = hold
	return true
}

// release keeps the hold after a failure, because the caller may repeat the release.
func (s *server) release(id int64, target *call) error {
	defer target.cancel()
	target.endHold()
	if err := target.hold.Release(); err != nil {
		return err
	}
	s.forget(id)
	return nil
}

func (s *server) forget(id int64) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	delete(s.calls, id)
}

func (s *server) forwardLoss(id int64, target *call) {
	select {
	case <-target.hold.Lost:
		s.send(message{"event": "lost", "hold": id})
	case <-target.held.Done():
	}
}

func (s *server) reply(id int64, fields message, err error) {
	if err != nil {
		fields = message{"error": err.Error()}
	}
	fields["id"] = id
	s.send(fields)
}

func (s *server) send(fields message) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	if err := s.output.Encode(fields); err != nil {
		log.Fatal(err)
	}
}

// Blocking adapts a lock call that has no timeout, so that short attempts do not fill the library's
// queue. One call per name stays pending after its attempt has ended, and serves the next attempt.
// A grant that no attempt waits for is released immediately.
//
// A call passes from one attempt to another, so do not declare owners, cancel or try_once.
func Blocking(lock func(name string) (*Hold, error)) Acquire {
	calls := &blockingCalls{lock: lock, waiters: map[string][]chan outcome{}}
	return calls.acquire
}

type outcome struct {
	hold *Hold
	err  error
}

type blockingCalls struct {
	lock  func(name string) (*Hold, error)
	mutex sync.Mutex
	// waiters has an entry, which may be empty, for each name with a pending call.
	waiters map[string][]chan outcome
}

func (b *blockingCalls) acquire(ctx context.Context, attempt Attempt) (*Hold, error) {
	waiter := b.join(attempt.Name)
	defer context.AfterFunc(ctx, func() { b.leave(attempt.Name, waiter) })()
	result := <-waiter
	return result.hold, result.err
}

func (b *blockingCalls) join(name string) chan outcome {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	waiter := make(chan outcome, 1)
	queue, isPending := b.waiters[name]
	b.waiters[name] = append(queue, waiter)
	if !isPending {
		go b.call(name)
	}
	return waiter
}

// leave refuses a waiter, unless it has been served.
func (b *blockingCalls) leave(name string, waiter chan outcome) {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	if index := slices.Index(b.waiters[name], waiter); index >= 0 {
		b.waiters[name] = slices.Delete(b.waiters[name], index, index+1)
		waiter <- outcome{}
	}
}

func (b *blockingCalls) call(name string) {
	hold, err := b.lock(name)
	if waiter := b.next(name); waiter != nil {
		waiter <- outcome{hold, err}
		return
	}
	if hold != nil {
		err = hold.Release()
	}
	if err != nil {
		log.Printf("an abandoned call for %s failed: %v", name, err)
	}
}

// next removes and returns the longest waiter, or nil, and starts a new call if others remain.
func (b *blockingCalls) next(name string) chan outcome {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	queue := b.waiters[name]
	delete(b.waiters, name)
	if len(queue) == 0 {
		return nil
	}
	if len(queue) > 1 {
		b.waiters[name] = queue[1:]
		go b.call(name)
	}
	return queue[0]
}
