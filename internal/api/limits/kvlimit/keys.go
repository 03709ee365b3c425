package kvlimit

import "time"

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
	// MaxTxnReadBytes limits the total size of the items that a transaction's model.Get operations
	// return. An item's size is the length of its key and value, plus [ItemOverheadBytes]. A
	// transaction with several Get operations is refused if their results together exceed the
	// limit. The transaction's model.Range operations share a separate limit of the same size. A range
	// that would exceed that separate limit returns fewer items, and sets model.RangeResult.More.
	MaxTxnReadBytes = 4 << 20
	// MaxTxnVisits limits the number of keys that a transaction scans, because long scans could
	// stall the replicas. In a transaction that writes, the limit covers range deletes, and model.Range
	// operations that set CountOnly or Reverse. In any transaction, comparisons over key ranges
	// share a separate limit of the same size. A transaction that exceeds either limit fails with
	// model.ErrTooLarge.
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

// LargestEntryBytes is MaxEntryBytes for a store with the largest segments.
const LargestEntryBytes = 16<<20 - 64

// Limits of reservations. They are part of the format of log entries, so they cannot be configured.
const (
	// MaxReservationTTL is the longest Reservation.TTL.
	MaxReservationTTL = 10 * time.Second
	// MaxReservationSpans limits the number of key ranges in Reservation.Spans. MaxReservationBytes
	// limits the total length of the From and To keys of those ranges.
	MaxReservationSpans = 1 << 10
	MaxReservationBytes = 64 << 10
)

// MaxWatchPreviousBytes limits the total size of the Event.Previous items that a watch delivers for
// one revision. An item's size is the length of its key and value, plus ItemOverheadBytes.
const MaxWatchPreviousBytes = 64 << 20
