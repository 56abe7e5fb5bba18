package main

import (
	"flashlock/adapters/kit"

	"github.com/go-redsync/redsync/v4/redis"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	client "github.com/redis/go-redis/v9"
)

func init() {
	documentedDriver = driver{"go-redis " + client.Version(), connectGoRedis}
}

// connectGoRedis returns a pool for each independent server, or one for the master that the sentinels name.
func connectGoRedis(servers []string) ([]redis.Pool, error) {
	var pools []redis.Pool
	var sentinels []string
	for _, url := range servers {
		options, err := client.ParseURL(url)
		if err != nil {
			return nil, err
		}
		if kit.Backend() == "redis-sentinel" {
			sentinels = append(sentinels, options.Addr)
		} else {
			pools = append(pools, goredis.NewPool(client.NewClient(options)))
		}
	}
	if sentinels != nil {
		master := client.NewFailoverClient(&client.FailoverOptions{MasterName: "flashlock", SentinelAddrs: sentinels})
		pools = append(pools, goredis.NewPool(master))
	}
	return pools, nil
}
