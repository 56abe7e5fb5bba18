// Reproduces a repeated Unlock that deletes a newer lock of its session, with the default TTL.
package main

import (
	"context"
	"fmt"

	"flashlock/adapters/reproductions/verdict"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// lossy executes each deletion, but loses its reply.
type lossy struct{ clientv3.KV }

func (kv lossy) Delete(ctx context.Context, key string, options ...clientv3.OpOption) (*clientv3.DeleteResponse, error) {
	verdict.Must(kv.KV.Delete(ctx, key, options...))
	return nil, context.DeadlineExceeded
}

func lock(session *concurrency.Session) (*concurrency.Mutex, error) {
	mutex := concurrency.NewMutex(session, "/reproduction")
	return mutex, mutex.TryLock(context.Background())
}

func main() {
	client := verdict.Must(clientv3.New(clientv3.Config{Endpoints: verdict.Servers()}))
	session := verdict.Must(concurrency.NewSession(client))
	old := verdict.Must(lock(session))

	reliable := client.KV
	client.KV = lossy{reliable}
	fmt.Println("Unlock returned", old.Unlock(context.Background()))
	client.KV = reliable
	verdict.Must(lock(session))
	fmt.Println("The second Unlock returned", old.Unlock(context.Background()))

	_, err := lock(verdict.Must(concurrency.NewSession(client)))
	verdict.Report(err == nil, "a repeated Unlock frees the session's newer lock")
}
