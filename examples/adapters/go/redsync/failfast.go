package main

import (
	"os"
	"slices"

	"github.com/go-redsync/redsync/v4"
)

// With WithFailFast, each step returns once a majority has responded.
func init() {
	if slices.Contains(os.Args, "fail-fast") {
		remedies = append(remedies, redsync.WithFailFast(true))
	}
}
