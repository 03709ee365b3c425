package standby

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/sleep"
	"github.com/ledgerkv/ledgerkv/kv"
)

// Store serves a broker's local reads. A replica that has crashed refuses them until it hears from a leader, so a slave
// reads from a copy of its directory until then. The copy's last writes may be uncommitted, so Store keeps the applied
// revision in a file, and reads the copy at that revision.
type Store struct {
	*kv.Store
	path string
	// earlier is the last revision that an earlier run has applied.
	earlier kv.Revision
	// stopped is the copy, or nil. replayed is closed once it is out of use.
	stopped  *kv.ReadOnlyStore
	replayed chan struct{}
}

// OpenStore returns a Store that reads from stopped until [Store.AwaitReplay] returns. It waits for the master instead
// if stopped is nil or lacks the revision in the file at path, or if that file is missing or damaged.
func OpenStore(ctx context.Context, store *kv.Store, stopped *kv.ReadOnlyStore, path string) *Store {
	s := &Store{Store: store, path: path, earlier: kv.Revision(readMark(path)), replayed: make(chan struct{})}
	if stopped == nil {
		return s
	}
	_, err := stopped.Range(ctx, kv.RangeOptions{Revision: s.earlier, Limit: 1, KeysOnly: true})
	if err != nil || s.earlier == 0 { // Revision 0 would read the latest writes.
		_ = stopped.Close() // It was only read.
		return s
	}
	s.stopped = stopped
	return s
}

// Record keeps the file current until ctx is done or there is an error.
func (s *Store) Record(ctx context.Context) error {
	return keepMark(ctx, s.path, s.Group(), func() (uint64, error) {
		status, err := s.Status(context.WithoutCancel(ctx)) // The last call follows the end of ctx.
		return uint64(max(s.earlier, status.Revision)), err
	})
}

// AwaitReplay closes the copy when the replica serves reads, or ctx is done. Call it once.
func (s *Store) AwaitReplay(ctx context.Context) {
	if s.stopped == nil {
		return
	}
	for ctx.Err() == nil && s.Group().WaitReplayed(ctx) != nil {
		sleep.For(ctx, 50*time.Millisecond)
	}
	close(s.replayed)
	_ = s.stopped.Close() // It was only read.
}

func (s *Store) usesCopy() bool {
	select {
	case <-s.replayed:
		return false
	default:
		return s.stopped != nil
	}
}

// GetWith reads a key.
func (s *Store) GetWith(ctx context.Context, key []byte, opts kv.GetOptions) (kv.GetResult, error) {
	if s.usesCopy() && opts.Level != kv.Linearizable {
		committed := opts
		committed.Revision = cmp.Or(opts.Revision, s.earlier)
		if found, err := s.stopped.GetWith(ctx, key, committed); !errors.Is(err, kv.ErrClosed) {
			return found, err
		}
	}
	if err := s.refuseIfNew(ctx, opts.Level); err != nil {
		return kv.GetResult{}, err
	}
	return s.Store.GetWith(ctx, key, opts)
}

// Range reads keys.
func (s *Store) Range(ctx context.Context, opts kv.RangeOptions) (kv.RangeResult, error) {
	if s.usesCopy() && opts.Level != kv.Linearizable {
		committed := opts
		committed.Revision = cmp.Or(opts.Revision, s.earlier)
		if found, err := s.stopped.Range(ctx, committed); !errors.Is(err, kv.ErrClosed) {
			return found, err
		}
	}
	if err := s.refuseIfNew(ctx, opts.Level); err != nil {
		return kv.RangeResult{}, err
	}
	return s.Store.Range(ctx, opts)
}

// refuseIfNew fails a local read that would wait for a new replica to catch up. The broker's metrics and status
// page must answer meanwhile.
func (s *Store) refuseIfNew(ctx context.Context, level kv.ReadLevel) error {
	if level != kv.Local {
		return nil
	}
	ended, cancel := context.WithCancel(ctx)
	cancel()
	if errors.Is(s.Group().WaitReplayed(ended), kv.ErrNotReady) {
		return kv.ErrNotReady
	}
	return nil
}

// Watch is for mirrors. A watch of the copy reports no change. It ends with kv.ErrCompacted, so that the mirror loads
// the replica's keys.
func (s *Store) Watch(ctx context.Context, opts kv.WatchOptions) iter.Seq2[kv.WatchBatch, error] {
	if !s.usesCopy() {
		return s.Store.Watch(ctx, opts)
	}
	return func(yield func(kv.WatchBatch, error) bool) {
		if !yield(kv.WatchBatch{Revision: opts.Revision - 1}, nil) {
			return
		}
		select {
		case <-s.replayed:
			yield(kv.WatchBatch{}, kv.ErrCompacted)
		case <-ctx.Done():
			yield(kv.WatchBatch{}, ctx.Err())
		}
	}
}
