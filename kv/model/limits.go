package model

import "fmt"

// These limits are part of the format of log entries, so all replicas refuse the same entries. The
// size of an entry is also limited by the size of the log's segment files; see [MaxEntryBytes].
const (
	// MaxKeyBytes is the maximum length of a key. The minimum is 1.
	MaxKeyBytes = 4 << 10
	// MaxBoundBytes is the maximum length of a range's start, end or prefix. It exceeds MaxKeyBytes
	// by 1, so that a range can begin just after any key.
	MaxBoundBytes = MaxKeyBytes + 1
	// MaxOps limits the number of comparisons in a transaction, and the number of operations in
	// each of its branches. A nested transaction's comparisons and operations count as operations
	// of the branch that contains it.
	MaxOps = 1 << 14
	// MaxTxnDepth limits how deeply transactions can be nested.
	MaxTxnDepth = 8
	// MaxTxnReadBytes limits the total size of the items that a transaction's [Get] operations
	// return. An item's size is the length of its key and value, plus [ItemOverheadBytes]. A
	// transaction with several Get operations is refused if their results together exceed the
	// limit. The transaction's [Range] operations share a separate limit of the same size. A range
	// that would exceed that separate limit returns fewer items, and sets [RangeResult.More].
	MaxTxnReadBytes = 4 << 20
	// MaxTxnVisits limits the number of keys that a transaction scans, because long scans could
	// stall the replicas. In a transaction that writes, the limit covers range deletes, and [Range]
	// operations that set CountOnly or Reverse. In any transaction, comparisons over key ranges
	// share a separate limit of the same size. A transaction that exceeds either limit fails with
	// [ErrTooLarge].
	MaxTxnVisits = 1 << 17
	// MaxDeleteKeys limits the number of keys that a range delete removes at one revision. A larger
	// delete takes small steps, each at its own revision, so that no replica stalls. For a
	// delete in a transaction or a session, the limit is [MaxTxnVisits] instead.
	MaxDeleteKeys = 1 << 14
	// ItemOverheadBytes is added to the length of an item's key and value when the item is counted
	// against MaxTxnReadBytes or RangeOptions.MaxBytes.
	ItemOverheadBytes = 64
	// MaxLimit is the largest RangeOptions.Limit.
	MaxLimit = 1<<31 - 1
)

// These limits apply if the log's segment files have the default size, 16 MiB. MaxEntryBytes is the
// maximum size of a write, once it is encoded as a log entry. A put can hold a value of
// MaxValueBytes bytes even if its key has the maximum length.
const (
	MaxEntryBytes = 4<<20 - 64
	MaxValueBytes = 4<<20 - 8<<10
)

// ValidateKey fails with an *InvalidError unless key has 1 to MaxKeyBytes bytes.
func ValidateKey(key []byte) error {
	switch {
	case len(key) == 0:
		return &InvalidError{Field: "key", Problem: fmt.Sprintf("expected 1 to %d bytes, found none", MaxKeyBytes)}
	case len(key) > MaxKeyBytes:
		return &InvalidError{
			Field: "key", Err: ErrTooLarge,
			Problem: fmt.Sprintf("expected at most %d bytes, found %d", MaxKeyBytes, len(key)),
		}
	}
	return nil
}

// checkBound fails if a bound of a range is too long.
func checkBound(name string, bound []byte) error {
	if len(bound) > MaxBoundBytes {
		return &InvalidError{
			Field: name, Err: ErrTooLarge,
			Problem: fmt.Sprintf("expected at most %d bytes, found %d", MaxBoundBytes, len(bound)),
		}
	}
	return nil
}

// checkCount fails if a list in a transaction is too long. It concatenates the arguments place and
// what only on failure.
func checkCount(place, what string, n int) error {
	if n > MaxOps {
		return &InvalidError{
			Field: place + " " + what, Err: ErrTooLarge,
			Problem: fmt.Sprintf("expected at most %d, found %d", MaxOps, n),
		}
	}
	return nil
}
