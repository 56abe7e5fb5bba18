package shop

import (
	"errors"
	"strings"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"
)

// failure says what follows an attempt.
type failure int

const (
	// final covers an order, a refusal, an unknown outcome and an unexpected error of the server.
	final failure = iota
	// race means that another read can decide the purchase.
	race
	unavailable
)

// classify implements the table of errors in examples/guides/deduct-stock.md.
func classify(err error) failure {
	// This comes first, because an unknown outcome wraps the driver's error.
	if errors.Is(err, ErrOutcomeUnknown) {
		return final
	}
	if err == nil || errors.Is(err, ErrSoldOut) || errors.Is(err, ErrUnknownProduct) {
		return final
	}
	if errors.Is(err, errStockChanged) {
		return race
	}
	if server, ok := errors.AsType[*pgconn.PgError](err); ok {
		return classifyPostgres(server)
	}
	if server, ok := errors.AsType[*mysql.MySQLError](err); ok {
		return classifyMySQL(server)
	}
	// The connection or the deadline has ended before COMMIT.
	return unavailable
}

func classifyPostgres(err *pgconn.PgError) failure {
	switch {
	case err.Code == "23505", err.Code == "40P01", err.Code == "40001":
		return race
	case err.Code == "55P03", strings.HasPrefix(err.Code, "08"), err.SeverityUnlocalized == "FATAL":
		return unavailable
	}
	return final
}

func classifyMySQL(err *mysql.MySQLError) failure {
	const tooManyConnections = 1040
	switch {
	case err.Number == 1062, err.Number == 1213, err.Number == 1020:
		return race
	case err.Number == 1205, err.Number == tooManyConnections, string(err.SQLState[:2]) == "08":
		return unavailable
	}
	return final
}
