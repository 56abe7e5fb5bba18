package main

import (
	"time"

	"flashlock/adapters/kit"

	"github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	client "github.com/redis/go-redis/v9"
)

// shortReadTimeout lets go-redis give up on a frozen sentinel before its dial times out, and so ask another.
const shortReadTimeout = 500 * time.Millisecond

func init() {
	documentedDriver = driver{"go-redis " + client.Version(), connectGoRedis}
}

// connectGoRedis returns a pool for each independent server, or one for a Cluster or for the master that the
// sentinels name.
func connectGoRedis(servers []string) ([]redis.Pool, error) {
	var addresses []string
	for _, url := range servers {
		options, err := client.ParseURL(url)
		if err != nil {
			return nil, err
		}
		addresses = append(addresses, options.Addr)
	}

	// Zero selects the default.
	var readTimeout time.Duration
	if hasReadTimeout {
		readTimeout = shortReadTimeout
	}
	switch kit.Backend() {
	case "redis-sentinel":
		options := &client.FailoverOptions{MasterName: "flashlock", SentinelAddrs: addresses, ReadTimeout: readTimeout}
		return []redis.Pool{goredis.NewPool(client.NewFailoverClient(options))}, nil
	case "redis-cluster":
		options := &client.ClusterOptions{Addrs: addresses, ReadTimeout: readTimeout}
		return []redis.Pool{goredis.NewPool(client.NewClusterClient(options))}, nil
	}
	var pools []redis.Pool
	for _, address := range addresses {
		pools = append(pools, goredis.NewPool(client.NewClient(&client.Options{Addr: address, ReadTimeout: readTimeout})))
	}
	return pools, nil
}
