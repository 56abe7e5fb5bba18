// Reproduces a second Acquire of go-zero that succeeds without Redis, with the default expiry.
package main

import (
	"log"
	"strings"
	"time"

	"flashlock/adapters/reproductions/verdict"

	"github.com/zeromicro/go-zero/core/stores/redis"
)

func main() {
	store := redis.New(strings.TrimPrefix(verdict.Servers()[0], "redis://"))
	first := redis.NewRedisLock(store, "reproduction")
	second := redis.NewRedisLock(store, "reproduction")
	second.SetExpire(60)

	verdict.Must(first.Acquire())
	time.Sleep(2 * time.Second)
	if !verdict.Must(second.Acquire()) {
		log.Panic("the first lock has not expired")
	}
	verdict.Report(verdict.Must(first.Acquire()), "an expired handle acquires a lock that another owner holds")
}
