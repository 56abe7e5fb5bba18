// Package shop sells one unit per user with the conditional update, as examples/guides/deduct-stock-in-go.md describes.
package shop

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	// purchaseTimeout includes the waits for a pooled connection, for the stock row and for the commit.
	purchaseTimeout = 5 * time.Second
	retryTimeMax    = 2 * time.Second
	attemptsMax     = 5
)

var (
	ErrSoldOut        = errors.New("sold out")
	ErrUnknownProduct = errors.New("unknown product")
	// ErrUnavailable means that this request is never booked. Respond with 503.
	ErrUnavailable = errors.New("try again")

	errStockChanged = errors.New("the stock has changed since it was read")
)

// Purchase is one user's request for one unit.
type Purchase struct {
	Product int64
	User    int64
}

// Snapshot is the result of the read.
type Snapshot struct {
	Stock int64
	// Order is the id of the user's live order, or nil.
	Order *int64
}

// Store sends the statements of one database.
type Store interface {
	Read(ctx context.Context, purchase Purchase) (Snapshot, error)
	// Book inserts the order and takes its unit, in one transaction.
	Book(ctx context.Context, purchase Purchase, order int64) error
}

// Shop is safe for concurrent use if NewOrderID is.
type Shop struct {
	Store      Store
	NewOrderID func() int64
}

// Buy returns the id of the user's order, which may be from an earlier request.
// Respond with 500 to any error but ErrSoldOut, ErrUnknownProduct and ErrUnavailable.
func (s Shop) Buy(ctx context.Context, purchase Purchase) (int64, error) {
	// A buyer who leaves must not cancel a statement, because the driver then closes its connection.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), purchaseTimeout)
	defer cancel()

	start := time.Now()
	for attempt := 1; ; attempt++ {
		order, err := s.attempt(ctx, purchase)
		failure := classify(err)
		canRetry := attempt < attemptsMax && time.Since(start) < retryTimeMax
		switch {
		case canRetry && failure == race:
			continue
		case failure == race || failure == unavailable:
			return 0, fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
		return order, err
	}
}

func (s Shop) attempt(ctx context.Context, purchase Purchase) (int64, error) {
	snapshot, err := s.Store.Read(ctx, purchase)
	switch {
	case err != nil:
		return 0, err
	case snapshot.Order != nil:
		return *snapshot.Order, nil
	case snapshot.Stock == 0:
		return 0, ErrSoldOut
	}

	order := s.NewOrderID()
	if err := s.Store.Book(ctx, purchase, order); err != nil {
		return 0, err
	}
	return order, nil
}
