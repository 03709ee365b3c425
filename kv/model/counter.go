package model

import (
	"fmt"
	"strconv"
)

// maxCounterBytes is the length of the lowest int64 as text.
const maxCounterBytes = len("-9223372036854775808")

// Add returns an operation that adds delta to the counter at key. delta may be negative. A counter
// is an int64 stored as decimal text; a missing key counts as 0. The key keeps its lease.
// OpResult.Sum has the new value.
//
// If the key's value is not a decimal int64, or the sum overflows, the whole transaction is refused
// with ErrBadCounter. A remote user needs both read and write access to the key.
func Add(key []byte, delta int64) Op { return Op{Kind: OpAdd, Key: key, Delta: delta} }

// Sum returns o.Delta plus the counter that is stored in item. If found is false, item is ignored
// and the counter starts at 0. If the value is not a counter or the sum overflows, Sum fails with
// an *InvalidError that wraps ErrBadCounter.
func (o Op) Sum(item Item, found bool) (int64, error) {
	if !found {
		return o.Delta, nil
	}
	n, err := strconv.ParseInt(string(item.Value[:min(len(item.Value), maxCounterBytes)]), 10, 64)
	if err != nil || len(item.Value) > maxCounterBytes {
		return 0, o.badCounter("expected a decimal 64-bit integer, found %.32q", item.Value)
	}
	sum := n + o.Delta
	if (sum < n) != (o.Delta < 0) {
		return 0, o.badCounter("expected a sum that fits 64 bits, found %d + %d", n, o.Delta)
	}
	return sum, nil
}

func (o *Op) badCounter(format string, args ...any) error {
	field := fmt.Sprintf("add to %q", o.Key)
	return &InvalidError{Field: field, Problem: fmt.Sprintf(format, args...), Err: ErrBadCounter}
}
