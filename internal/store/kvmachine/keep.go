package kvmachine

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// keeps reports whether op is a put that keeps the value or the lease of its key.
func keeps(op *model.Op) bool { return op.KeepValue || op.KeepLease }

// resolveKept returns ops with the values and leases that their puts keep filled in. A branch writes
// a key only once, so those are the ones from before the transaction.
//
// The puts may write no more than an entry can hold, or a short entry could add gigabytes to the
// history of every replica.
func (s *applier) resolveKept(ops []model.Op) (resolved []model.Op, refusal, err error) {
	if !slices.ContainsFunc(ops, func(op model.Op) bool { return keeps(&op) }) {
		return ops, nil, nil
	}
	resolved = slices.Clone(ops)
	written := 0
	for i := range resolved {
		op := &resolved[i]
		if keeps(op) {
			item, found, err := s.batch.Get(op.Key)
			if err != nil {
				return nil, nil, err
			}
			if !found {
				return nil, &model.InvalidError{Field: "key", Err: model.ErrNotFound, Problem: fmt.Sprintf(
					"expected %.256q to exist, as a put keeps its value or its lease", op.Key)}, nil
			}
			if op.KeepValue {
				op.Value = bytes.Clone(item.Value) // The engine may reuse its memory.
			}
			if op.KeepLease {
				op.Lease = model.LeaseID(item.Lease)
			}
		}
		if op.Kind == model.OpPut {
			written += len(op.Key) + len(op.Value)
		}
		if written > kvlimit.MaxEntryBytes {
			return nil, &model.InvalidError{Field: "transaction", Err: model.ErrTooLarge, Problem: fmt.Sprintf(
				"expected its puts to write at most %d bytes, kept values included, found more",
				kvlimit.MaxEntryBytes)}, nil
		}
	}
	return resolved, nil, nil
}
