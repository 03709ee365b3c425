package kv

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// View reads a store at one fixed revision. It holds no resources and need not be closed. Once its
// revision is compacted, reads fail with ErrCompacted. A View is safe for concurrent use.
type View struct {
	replica  storeGroup
	revision Revision
	applied  Index
}

// View returns a read-only view of the store at opts.Revision, or by default at the newest
// revision. opts.Level applies only to the creation of the view. Reads through the view use this
// replica, without contacting other nodes. If the revision is not available, View fails with a
// *RevisionError that wraps ErrCompacted or ErrFutureRevision.
func (s *Store) View(ctx context.Context, opts GetOptions) (*View, error) {
	if err := opts.Level.Validate(); err != nil {
		return nil, err
	}
	if err := s.waitForReadLevel(ctx, opts.Level); kvmachine.StopsRead(err, opts.Level, opts.Revision) {
		return nil, err
	}
	nothing := paging.NoKeys(Linearizable)
	nothing.Revision = opts.Revision
	at, err := kvmachine.ReadContext(ctx, s.replica, func(m *kvmachine.Machine) (RangeResult, error) {
		return m.Range(ctx, nothing)
	})
	if err != nil {
		return nil, err
	}
	return &View{replica: s.replica, revision: at.Revision, applied: at.Applied}, nil
}

// Revision returns the view's revision.
func (v *View) Revision() Revision { return v.revision }

// Applied returns the index of the last log entry that the replica had applied when the view was
// made.
func (v *View) Applied() Index { return v.applied }

// Get reads key at the view's revision. Its errors include ErrNotFound and ErrCompacted.
func (v *View) Get(key []byte) (Item, error) {
	if err := model.ValidateKey(key); err != nil {
		return Item{}, err
	}
	if v.revision == 0 {
		return Item{}, ErrNotFound // revision 0 is empty, but the machine would read it as Latest
	}
	result, err := kvmachine.Read(v.replica, func(m *kvmachine.Machine) (GetResult, error) {
		return m.Get(key, v.revision)
	})
	return result.Item, err
}

// Range reads the keys that opts select. opts.Revision and opts.Level have to be zero. Range fails
// with ErrCompacted if the view's revision has been compacted. It returns ctx's error if ctx ends
// during a long read.
func (v *View) Range(ctx context.Context, opts RangeOptions) (RangeResult, error) {
	if opts.Revision != Latest || opts.Level != Linearizable {
		return RangeResult{}, &model.InvalidError{
			Field:   "range",
			Problem: "expected no Revision or Level, because the view sets them",
		}
	}
	if err := opts.Validate(); err != nil {
		return RangeResult{}, err
	}
	if v.revision == 0 {
		return RangeResult{Applied: v.applied}, nil
	}
	opts.Revision = v.revision
	return readRange(ctx, budget.From(ctx), v.replica, opts)
}
