// Reproduces the defects of redsync's Extend, with the default expiry.
package main

import (
	"fmt"
	"log"
	"os"
	"time"

	"flashlock/adapters/reproductions/verdict"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/redigo"
	client "github.com/gomodule/redigo/redis"
)

const name = "reproduction"

func connect(servers []string) *redsync.Redsync {
	var pools []redis.Pool
	for _, url := range servers {
		dial := func() (client.Conn, error) { return client.DialURL(url) }
		pools = append(pools, redigo.NewPool(&client.Pool{Dial: dial}))
	}
	return redsync.New(pools...)
}

func extendLostLock(servers []string) {
	locks := connect(servers[:1])
	first := locks.NewMutex(name)
	verdict.Check(first.Lock())
	time.Sleep(9 * time.Second)
	verdict.Check(locks.NewMutex(name).Lock())

	isExtended, _ := first.Extend()
	verdict.Report(isExtended, "Extend succeeds on a lock that another owner holds")
}

func extendWithFailingNode(servers []string) {
	locks := connect(servers)
	first := locks.NewMutex(name)
	verdict.Check(first.Lock())

	admin := verdict.Must(client.DialURL(servers[0]))
	verdict.Must(admin.Do("ACL", "SETUSER", "default", "-eval", "-evalsha"))
	isExtended, err := first.Extend()
	fmt.Println("Extend returned", isExtended, err)
	verdict.Must(admin.Do("ACL", "SETUSER", "default", "+@all"))

	isFree := locks.NewMutex(name, redsync.WithTries(1)).Lock() == nil
	verdict.Report(isFree, "an error of one node during Extend frees the lock")
}

func main() {
	switch os.Args[1] {
	case "extend":
		extendLostLock(verdict.Servers())
	case "failing-node":
		extendWithFailingNode(verdict.Servers())
	default:
		log.Panicf("unknown case %q", os.Args[1])
	}
}
