// Reproduces a lock of pglock that is still claimed after its heartbeat has stopped, with the default lease.
package main

import (
	"context"
	"database/sql"
	"time"

	"flashlock/adapters/reproductions/verdict"

	"cirello.io/pglock"
)

func main() {
	database := verdict.Must(sql.Open("postgres", verdict.Servers()[0]))
	client := verdict.Must(pglock.New(database))
	verdict.Check(client.CreateTable())
	first := verdict.Must(client.Acquire("reproduction"))

	// One heartbeat fails, because it does not find the table.
	time.Sleep(pglock.DefaultHeartbeatFrequency / 2)
	verdict.Must(database.Exec("ALTER TABLE locks RENAME TO hidden"))
	time.Sleep(pglock.DefaultHeartbeatFrequency)
	verdict.Must(database.Exec("ALTER TABLE hidden RENAME TO locks"))

	ctx, cancel := context.WithTimeout(context.Background(), 2*pglock.DefaultLeaseDuration)
	defer cancel()
	_, err := client.AcquireContext(ctx, "reproduction")
	verdict.Report(err == nil && !first.IsReleased(), "after a failed heartbeat, two owners claim the lock")
}
