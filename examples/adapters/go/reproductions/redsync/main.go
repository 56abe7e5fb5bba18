// Reproduces an extension of a lost lock that redsync reports as a success, with the default expiry.
// The arguments are CASE and SERVERS.
package main

import (
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/redigo"
	"github.com/gomodule/redigo/redis"
)

func main() {
	url, _, _ := strings.Cut(os.Args[2], ",")
	dial := func() (redis.Conn, error) { return redis.DialURL(url) }
	locks := redsync.New(redigo.NewPool(&redis.Pool{Dial: dial}))
	first := locks.NewMutex("reproduction")
	if err := first.Lock(); err != nil {
		log.Panic(err)
	}
	time.Sleep(9 * time.Second)
	if err := locks.NewMutex("reproduction").Lock(); err != nil {
		log.Panic(err)
	}

	const defect = "Extend succeeds on a lock that another owner holds"
	if isExtended, _ := first.Extend(); isExtended {
		fmt.Println("Reproduced:", defect)
		os.Exit(1)
	}
	fmt.Println("Not reproduced:", defect)
}
