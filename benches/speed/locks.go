// The worker process of the lock benchmark for redsync. lock_worker.rs describes its protocol.
//
// It is built in the module of examples/adapters/go.
package main

import (
	"bufio"
	"fmt"
	"log"
	"math"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/redigo"
	client "github.com/gomodule/redigo/redis"
	"golang.org/x/sys/unix"
)

const (
	round      = 500 * time.Millisecond
	ttl        = 10 * time.Second
	tunedRetry = 5 * time.Millisecond
)

// hold has the timestamps of one acquisition.
type hold struct{ requested, granted, released int64 }

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// now reads the monotonic clock, which all processes share.
func now() int64 {
	var clock unix.Timespec
	check(unix.ClockGettime(unix.CLOCK_MONOTONIC, &clock))
	return clock.Nano()
}

func work(mutex *redsync.Mutex, holdFor time.Duration) (holds []hold) {
	for until := now() + int64(round); now() < until; {
		requested := now()
		check(mutex.Lock())
		granted := now()
		time.Sleep(holdFor)
		holds = append(holds, hold{requested, granted, now()})
		// An unlock reports an error if the lock had only a majority of the nodes.
		if released, err := mutex.Unlock(); !released {
			log.Print(err)
		}
	}
	return holds
}

func write(journal *bufio.Writer, key string, client int, holds []hold) {
	const line = `[%d,"redsync",{"lock":{"name":%q,"owner":%q,"step":%s}}]` + "\n"
	for index, hold := range holds {
		owner := fmt.Sprintf("%d-%d-%d", os.Getpid(), client, index)
		granted := fmt.Sprintf(`{"granted":{"token":null,"valid_until":%d}}`, hold.granted+int64(ttl))
		fmt.Fprintf(journal, line, hold.requested, key, owner, `"asked"`)
		fmt.Fprintf(journal, line, hold.granted, key, owner, granted)
		fmt.Fprintf(journal, line, hold.released, key, owner, `"released"`)
	}
}

func main() {
	urls, keys, retry := os.Args[3], os.Args[5], os.Args[6]
	clients, err := strconv.Atoi(os.Args[4])
	check(err)

	var pools []redis.Pool
	for url := range strings.SplitSeq(urls, ",") {
		dial := func() (client.Conn, error) { return client.DialURL(url) }
		pools = append(pools, redigo.NewPool(&client.Pool{MaxIdle: clients, Dial: dial}))
	}
	locks := redsync.New(pools...)
	options := []redsync.Option{redsync.WithExpiry(ttl), redsync.WithTries(math.MaxInt)}
	if retry == "tuned" {
		options = append(options, redsync.WithRetryDelay(tunedRetry))
	}
	keyOf := func(client int) string {
		if keys == "own" {
			return fmt.Sprint("race-", client)
		}
		return "race"
	}

	journal := bufio.NewWriter(os.Stdout)
	for rounds := bufio.NewScanner(os.Stdin); rounds.Scan(); {
		holdMs, err := strconv.Atoi(rounds.Text())
		check(err)
		holds := make([][]hold, clients)
		var group sync.WaitGroup
		for client := range holds {
			mutex := locks.NewMutex("redsync:"+keyOf(client), options...)
			group.Go(func() { holds[client] = work(mutex, time.Duration(holdMs)*time.Millisecond) })
		}
		group.Wait()

		for client := range holds {
			write(journal, keyOf(client), client, holds[client])
		}
		fmt.Fprintln(journal)
		check(journal.Flush())
	}
}
