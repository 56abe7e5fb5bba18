// Package verdict is what the Go reproductions share. Each takes the arguments CASE and SERVERS.
package verdict

import (
	"fmt"
	"log"
	"os"
	"strings"
)

// Servers returns the addresses in the argument SERVERS.
func Servers() []string {
	return strings.Split(os.Args[2], ",")
}

// Check ends the reproduction without a verdict if a step has failed.
func Check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

// Must is Check for a step that returns a value.
func Must[T any](value T, err error) T {
	Check(err)
	return value
}

// Report prints the verdict, and exits with 1 if the defect is present.
func Report(isReproduced bool, defect string) {
	if isReproduced {
		fmt.Println("Reproduced:", defect)
		os.Exit(1)
	}
	fmt.Println("Not reproduced:", defect)
	os.Exit(0)
}
