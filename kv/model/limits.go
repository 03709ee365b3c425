package model

import (
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
)

// ValidateKey fails with an *InvalidError unless key has 1 to 4,096 bytes.
func ValidateKey(key []byte) error {
	switch {
	case len(key) == 0:
		return &InvalidError{Field: "key",
			Problem: fmt.Sprintf("expected 1 to %d bytes, found none", kvlimit.MaxKeyBytes)}
	case len(key) > kvlimit.MaxKeyBytes:
		return &InvalidError{
			Field: "key", Err: ErrTooLarge,
			Problem: fmt.Sprintf("expected at most %d bytes, found %d", kvlimit.MaxKeyBytes, len(key)),
		}
	}
	return nil
}

// checkBound fails if a bound of a range is too long.
func checkBound(name string, bound []byte) error {
	if len(bound) > kvlimit.MaxBoundBytes {
		return &InvalidError{
			Field: name, Err: ErrTooLarge,
			Problem: fmt.Sprintf("expected at most %d bytes, found %d", kvlimit.MaxBoundBytes, len(bound)),
		}
	}
	return nil
}

// checkCount fails if a list in a transaction is too long. It concatenates the arguments place and
// what only on failure.
func checkCount(place, what string, n int) error {
	if n > kvlimit.MaxOps {
		return &InvalidError{
			Field: place + " " + what, Err: ErrTooLarge,
			Problem: fmt.Sprintf("expected at most %d, found %d", kvlimit.MaxOps, n),
		}
	}
	return nil
}
