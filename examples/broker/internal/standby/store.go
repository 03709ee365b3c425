package standby

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/sleep"
	"github.com/ledgerkv/ledgerkv/kv"
)

// Store serves a broker's local reads. A replica that has crashed refuses them until it hears from a leader, so a slave
// reads from a copy of its directory until then. The copy's last writes may be uncommitted, but they are topics and
// offsets that the master has accepted.
type Store struct {
	*kv.Store
	// stopped is the copy, or nil. replayed is closed once it is out of use.
	stopped  *kv.ReadOnlyStore
	replayed chan struct{}
}

// NewStore returns a Store that reads from stopped until [Store.AwaitReplay] returns. stopped may be nil.
func NewStore(store *kv.Store, stopped *kv.ReadOnlyStore) *Store {
	return &Store{Store: store, stopped: stopped, replayed: make(chan struct{})}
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
		if found, err := s.stopped.GetWith(ctx, key, opts); !errors.Is(err, kv.ErrClosed) {
			return found, err
		}
	}
	return s.Store.GetWith(ctx, key, opts)
}

// Range reads keys.
func (s *Store) Range(ctx context.Context, opts kv.RangeOptions) (kv.RangeResult, error) {
	if s.usesCopy() && opts.Level != kv.Linearizable {
		if found, err := s.stopped.Range(ctx, opts); !errors.Is(err, kv.ErrClosed) {
			return found, err
		}
	}
	return s.Store.Range(ctx, opts)
}

// Watch is for mirrors. A watch of the copy reports no change. It ends with kv.ErrCompacted, so that the mirror loads
// the replica's keys and keeps no uncommitted write.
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
