// Reproduces a repeated Unlock that deletes a newer lock of its session, with the default TTL.
// The arguments are CASE and SERVERS.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// lossy executes each deletion, but loses its reply.
type lossy struct{ clientv3.KV }

func (kv lossy) Delete(ctx context.Context, key string, options ...clientv3.OpOption) (*clientv3.DeleteResponse, error) {
	must(kv.KV.Delete(ctx, key, options...))
	return nil, context.DeadlineExceeded
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func lock(session *concurrency.Session) (*concurrency.Mutex, error) {
	mutex := concurrency.NewMutex(session, "/reproduction")
	return mutex, mutex.TryLock(context.Background())
}

func main() {
	client := must(clientv3.New(clientv3.Config{Endpoints: []string{os.Args[2]}}))
	session := must(concurrency.NewSession(client))
	old := must(lock(session))

	reliable := client.KV
	client.KV = lossy{reliable}
	fmt.Println("Unlock returned", old.Unlock(context.Background()))
	client.KV = reliable
	must(lock(session))
	fmt.Println("The second Unlock returned", old.Unlock(context.Background()))

	const defect = "a repeated Unlock frees the session's newer lock"
	if _, err := lock(must(concurrency.NewSession(client))); err == nil {
		fmt.Println("Reproduced:", defect)
		os.Exit(1)
	}
	fmt.Println("Not reproduced:", defect)
}
