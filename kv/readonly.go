package kv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/host/engines"
	"github.com/ledgerkv/ledgerkv/internal/host/restorer"
	"github.com/ledgerkv/ledgerkv/internal/offline/replay"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
	"github.com/ledgerkv/ledgerkv/node"
)

// ErrReadOnly means that a write was refused, because it was made in [Read] or on a [ReadOnlyStore].
var ErrReadOnly = txn.ErrReadOnly

// ReadOnlyOptions configure [OpenReadOnly]. Zero values mean the defaults.
type ReadOnlyOptions struct {
	// Group is the name of the store. Default "kv".
	Group string
	// Logger receives the warning about a store that is not confirmed. Default: slog.Default().
	Logger *slog.Logger
	// Progress, if not nil, receives the number of bytes copied so far. It is called often, one call at
	// a time, until OpenReadOnly returns.
	Progress func(bytes int64)
}

// ReadOnlyStore is a copy of a stopped node's store. It is a [model.DB], so [Read] and tables work
// on it. Writes fail with ErrReadOnly. Watch and ReadStream fail with [errors.ErrUnsupported].
//
// Its state never changes, so leases don't expire, and read levels have no effect, except that
// AtLeastRevision and AtLeastIndex fail with ErrFutureRevision instead of waiting. It is safe for
// concurrent use.
type ReadOnlyStore struct {
	// mu is held for reading during a read, so that Close does not remove the engine under it.
	mu        sync.RWMutex
	state     *replay.Copy // nil after Close
	confirmed bool
}

var _ model.DB = (*ReadOnlyStore)(nil)

// OpenReadOnly reads a store from dir, the data directory of a stopped node. It starts no node,
// contacts no peer, checks no user's rights, and changes nothing in dir. Close the result.
//
// The result has every write in the node's log. If the node is the store's only voter, that includes
// every acknowledged write. Otherwise OpenReadOnly logs a warning; see [ReadOnlyStore.Confirmed].
//
// OpenReadOnly blocks while it copies the store: into memory, or into [os.TempDir] if the node uses
// Pebble. ctx applies only to that. Once it has returned, the node may start again.
//
// It fails if a node runs in dir or starts meanwhile, or if damage may have cost a write. It fails
// with ErrNoGroup if the node has no such store.
func OpenReadOnly(ctx context.Context, dir string, opts ReadOnlyOptions) (*ReadOnlyStore, error) {
	if dir == "" {
		return nil, &InvalidError{Field: "dir", Problem: "expected the data directory of a node, found nothing"}
	}
	dir = fs.Resolve(nil, dir)
	group := cmp.Or(opts.Group, groupName)
	checkStore := func(id node.GroupID) error {
		if restorer.HasOtherMachine(ctx, dir, id, new(Factory)) {
			return fmt.Errorf("the group %q has a program's own state machine, and is not a store", group)
		}
		return nil
	}
	inMemory := new(engines.Factory)
	inMemory.Init(engines.Options{Kind: engines.BTree})
	source := replay.Directory{
		Dir: dir, Group: group, InMemory: inMemory, CheckStore: checkStore, Progress: opts.Progress,
	}
	state, err := source.Load(ctx)
	if err != nil {
		return nil, fmt.Errorf("kv: reading %s: %w", dir, err)
	}
	if !state.Confirmed {
		cmp.Or(opts.Logger, slog.Default()).Warn("this is one replica's view: it may lack the newest writes, "+
			"and its last writes may never have been committed", "dir", dir, "group", group)
	}
	return &ReadOnlyStore{state: state, confirmed: state.Confirmed}, nil
}

// Confirmed reports whether the node was the store's only voter, so that s has what the store will
// have when it starts again. Otherwise s is one replica's view: it may lack the newest writes, and
// its last writes may never have been committed.
func (s *ReadOnlyStore) Confirmed() bool { return s.confirmed }

// Close waits for running reads, and deletes the copy. Later reads fail with ErrClosed.
func (s *ReadOnlyStore) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.state != nil {
		s.state.Close()
		s.state = nil
	}
	return nil
}

// readCopy calls ask if the copy is open and satisfies level.
func readCopy[T any](
	ctx context.Context, s *ReadOnlyStore, level ReadLevel, ask func(*kvmachine.Machine) (T, error),
) (none T, _ error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.state == nil {
		return none, ErrClosed
	}
	if err := ctx.Err(); err != nil {
		return none, err
	}
	m := s.state.Machine
	switch {
	case level.Kind == kvop.LevelAtLeastRevision && Revision(level.Bound) > m.Revision(),
		level.Kind == kvop.LevelAtLeastIndex && Index(level.Bound) > m.Applied():
		return none, fmt.Errorf("%w: expected %v, but the directory ends at revision %d, index %d",
			ErrFutureRevision, level, m.Revision(), m.Applied())
	}
	return ask(m)
}

// Get reads key. It fails with ErrNotFound if the key does not exist.
func (s *ReadOnlyStore) Get(ctx context.Context, key []byte) (Item, error) {
	result, err := s.GetWith(ctx, key, GetOptions{})
	return result.Item, err
}

// GetWith is like Get, but can read at an older revision; see [model.DB].
func (s *ReadOnlyStore) GetWith(ctx context.Context, key []byte, opts GetOptions) (GetResult, error) {
	if err := opts.Level.Validate(); err != nil {
		return GetResult{}, err
	}
	return readCopy(ctx, s, opts.Level, func(m *kvmachine.Machine) (GetResult, error) {
		return m.Get(key, opts.Revision)
	})
}

// Range reads the keys that opts select. If opts set no limit, the whole range is read into memory.
func (s *ReadOnlyStore) Range(ctx context.Context, opts RangeOptions) (RangeResult, error) {
	if err := opts.Validate(); err != nil {
		return RangeResult{}, err
	}
	return readCopy(ctx, s, opts.Level, func(m *kvmachine.Machine) (RangeResult, error) { return m.Range(ctx, opts) })
}

// Txn executes a transaction that only reads. Any other fails with ErrReadOnly.
func (s *ReadOnlyStore) Txn(ctx context.Context, txn Txn) (TxnResult, error) {
	if err := txn.Validate(); err != nil {
		return TxnResult{}, err
	}
	if !txn.ReadOnly() {
		return TxnResult{}, readOnlyError{}
	}
	return readCopy(ctx, s, txn.Level, func(m *kvmachine.Machine) (TxnResult, error) { return m.ReadTxn(ctx, txn) })
}

// Streams returns a page of the store's streams, sorted by name.
func (s *ReadOnlyStore) Streams(ctx context.Context, opts StreamListOptions) (StreamList, error) {
	if err := kvop.ValidateStreamList(opts); err != nil {
		return StreamList{}, err
	}
	return readCopy(ctx, s, opts.Level, func(m *kvmachine.Machine) (StreamList, error) { return listStreams(m, opts) })
}

// Stream returns a handle to the named stream. Its messages can't be read; see ReadStream.
func (s *ReadOnlyStore) Stream(name string) *Stream { return model.NewStream(s, name) }

// ReadStream fails with [errors.ErrUnsupported]: messages are kept in the log, which is not copied.
func (s *ReadOnlyStore) ReadStream(context.Context, string, StreamReadOptions) (StreamPage, error) {
	return StreamPage{}, unsupported(
		"kv: OpenReadOnly does not copy the messages of streams; start the node to read them")
}

// unsupported returns an error that is permanent, so that a mirror or a consumer does not retry forever.
func unsupported(text string) error {
	return fmt.Errorf("%w: %w", fault.Permanent(text), errors.ErrUnsupported)
}

// Watch yields [errors.ErrUnsupported], because the copy never changes.
func (s *ReadOnlyStore) Watch(context.Context, WatchOptions) iter.Seq2[WatchBatch, error] {
	return func(yield func(WatchBatch, error) bool) {
		yield(WatchBatch{}, unsupported("kv: a store from OpenReadOnly never changes, so it can't be watched"))
	}
}

// readOnlyError is ErrReadOnly with the remedy for a ReadOnlyStore.
type readOnlyError struct{}

func (readOnlyError) Error() string {
	return "kv: the store is from OpenReadOnly, so nothing was written; use Open to write"
}

func (readOnlyError) Unwrap() error { return ErrReadOnly }

// Put fails with ErrReadOnly.
func (s *ReadOnlyStore) Put(_ context.Context, _, _ []byte) (Revision, error) {
	return 0, readOnlyError{}
}

// PutWith fails with ErrReadOnly.
func (s *ReadOnlyStore) PutWith(_ context.Context, _, _ []byte, _ PutOptions) (Revision, error) {
	return 0, readOnlyError{}
}

// Delete fails with ErrReadOnly.
func (s *ReadOnlyStore) Delete(context.Context, []byte) (DeleteResult, error) {
	return DeleteResult{}, readOnlyError{}
}

// DeleteRange fails with ErrReadOnly.
func (s *ReadOnlyStore) DeleteRange(_ context.Context, _, _ []byte) (DeleteResult, error) {
	return DeleteResult{}, readOnlyError{}
}

// DeletePrefix fails with ErrReadOnly.
func (s *ReadOnlyStore) DeletePrefix(context.Context, []byte) (DeleteResult, error) {
	return DeleteResult{}, readOnlyError{}
}

// CompareAndSwap fails with ErrReadOnly.
func (s *ReadOnlyStore) CompareAndSwap(context.Context, []byte, Revision, []byte) (SwapResult, error) {
	return SwapResult{}, readOnlyError{}
}

// Grant fails with ErrReadOnly.
func (s *ReadOnlyStore) Grant(context.Context, time.Duration) (LeaseID, error) {
	return 0, readOnlyError{}
}

// KeepAlive fails with ErrReadOnly.
func (s *ReadOnlyStore) KeepAlive(context.Context, LeaseID) error { return readOnlyError{} }

// ReportJobs fails with ErrReadOnly.
func (s *ReadOnlyStore) ReportJobs(context.Context, model.JobReport) error { return readOnlyError{} }

// Revoke fails with ErrReadOnly.
func (s *ReadOnlyStore) Revoke(context.Context, LeaseID) error { return readOnlyError{} }
