package model

import (
	"bytes"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
)

// GetOptions are the options of a get. The zero value reads the latest revision linearizably.
type GetOptions struct {
	Level ReadLevel
	// Revision is the revision to read, or Latest (0). The read fails with ErrCompacted or
	// ErrFutureRevision if that revision is not available.
	Revision Revision
}

// GetResult is the result of a get.
type GetResult struct {
	Item Item
	// Revision is the store revision at which the key was read.
	Revision Revision
	// Applied is the index of the last log entry that the responding replica had applied.
	Applied Index
}

// RangeOptions select keys and how they are read. The zero value reads all keys of the latest
// revision in ascending order, linearizably.
type RangeOptions struct {
	// Prefix selects the keys that begin with it. If it is set, From and To must be empty.
	Prefix []byte
	// From and To select the keys in [From, To), without an upper bound if To is empty.
	From, To []byte
	// Limit is the maximum number of items to return, from 1 to math.MaxInt32. 0 means no limit.
	Limit int
	// MaxBytes limits the total size of the returned items (key, value and 64 bytes each); 0 means no
	// limit. The first item is returned whatever its size. MaxBytes must be 0 in a transaction,
	// where a limit of 4 MiB applies instead.
	MaxBytes int
	// Reverse returns the keys in descending order. If a limit applies, the read returns the
	// highest keys of the range.
	Reverse bool
	// KeysOnly leaves Item.Value nil.
	KeysOnly bool
	// CountOnly makes the read return the number of keys instead of the items. If Limit is set,
	// counting stops at Limit.
	CountOnly bool
	// Revision is the revision to read, or Latest (0) for the newest. It must be 0 in a transaction.
	Revision Revision
	// Level selects how up to date the read must be. It must be zero in a transaction.
	Level ReadLevel
}

// Bounds returns the selected interval [from, to). If there is no upper bound, the second result is
// nil.
func (o RangeOptions) Bounds() (from, to []byte) {
	if len(o.Prefix) > 0 {
		return o.Prefix, PrefixEnd(o.Prefix)
	}
	if len(o.To) == 0 {
		return o.From, nil
	}
	return o.From, o.To
}

// Validate fails with an *InvalidError if the options are invalid. If From is at or above To, the
// range is valid but empty.
func (o RangeOptions) Validate() error {
	if len(o.Prefix) > 0 && (len(o.From) > 0 || len(o.To) > 0) {
		return &InvalidError{Field: "range", Problem: "expected a prefix or bounds, found both"}
	}
	if err := checkBound("prefix", o.Prefix); err != nil {
		return err
	}
	if err := checkBound("from", o.From); err != nil {
		return err
	}
	if err := checkBound("to", o.To); err != nil {
		return err
	}
	if o.Limit < 0 || o.Limit > kvlimit.MaxLimit {
		return &InvalidError{Field: "limit",
			Problem: fmt.Sprintf("expected 0 to %d, found %d", kvlimit.MaxLimit, o.Limit)}
	}
	if o.MaxBytes < 0 {
		return &InvalidError{Field: "max bytes", Problem: fmt.Sprintf("expected 0 or more, found %d", o.MaxBytes)}
	}
	return o.Level.Validate()
}

// validateInTxn refuses options that are not allowed in a transaction, too.
func (o RangeOptions) validateInTxn() error {
	switch {
	case o.Revision != Latest:
		return &InvalidError{
			Field: "revision", Err: ErrUnsupported,
			Problem: fmt.Sprintf("expected the latest in a transaction, found %d", o.Revision),
		}
	case o.Level != Linearizable:
		return &InvalidError{
			Field: "level", Err: ErrUnsupported,
			Problem: fmt.Sprintf("expected none in a transaction, found %v", o.Level),
		}
	case o.MaxBytes != 0:
		return &InvalidError{
			Field: "max bytes", Err: ErrUnsupported,
			Problem: fmt.Sprintf("expected none in a transaction, found %d", o.MaxBytes),
		}
	}
	return o.Validate()
}

// RangeResult is the result of a range read.
type RangeResult struct {
	// Items are in the requested order. They share no memory with each other.
	Items []Item
	// Count is the number of items. With CountOnly, Count is still set, but Items is empty.
	Count int
	// More reports that keys were left out because of Limit or a limit on bytes.
	More bool
	// Revision is the revision that was read. In a transaction's result, it is TxnResult.Revision.
	Revision Revision
	// Applied is the index of the last log entry that the responding replica had applied. It is 0
	// in a transaction's result.
	Applied Index
}

// PrefixEnd returns the smallest key that sorts after all keys that begin with prefix. If prefix is
// empty or consists only of 0xff bytes, there is no such key, and PrefixEnd returns nil.
func PrefixEnd(prefix []byte) []byte {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] != 0xff {
			end := bytes.Clone(prefix[:i+1])
			end[i]++
			return end
		}
	}
	return nil
}
