package model

import (
	"context"
	"iter"
	"time"
)

// DB is a key-value store with streams. *kv.Store (embedded), *client.Client (remote), *coord.Session, and the
// handles of Host.DB and Client.DB implement it, so code that takes a DB works with each. All methods are safe
// for concurrent use, and block until they have a result or ctx ends.
//
// You can test a DB's errors in the same way for all implementations. For example, errors.Is
// accepts either kv.ErrUncertain or client.ErrUncertain. The same holds for other errors of DB
// methods that both packages declare. ErrUncertain means that a write may or may not take effect.
// After any other error, the write has not happened. An invalid request fails with an
// *InvalidError.
//
// A DB does not keep the slices that it is passed. Slices in results belong to the caller.
//
// To add behavior to a DB, embed it in a struct and override methods. A transaction is still applied
// exactly once if the wrapper passes on either ctx or the Txn's Reservation.
type DB interface {
	// Get reads the newest value of key, linearizably. It fails with ErrNotFound if the key does
	// not exist.
	Get(ctx context.Context, key []byte) (Item, error)
	// GetWith is like Get, but reads at the revision or read level in opts. GetResult.Revision is
	// the revision that was read, and is set even if the error is ErrNotFound. If the requested
	// revision is not available, GetWith fails with a *RevisionError that wraps ErrCompacted or
	// ErrFutureRevision.
	GetWith(ctx context.Context, key []byte, opts GetOptions) (GetResult, error)
	// Range reads the keys that opts select. If the requested revision is not available, Range
	// fails with ErrCompacted or ErrFutureRevision.
	Range(ctx context.Context, opts RangeOptions) (RangeResult, error)

	// Put sets key to value and returns the new revision. The value may be empty.
	Put(ctx context.Context, key, value []byte) (Revision, error)
	// PutWith is Put with options. It fails with ErrLeaseNotFound if opts.Lease does not exist.
	PutWith(ctx context.Context, key, value []byte, opts PutOptions) (Revision, error)
	// Delete removes key. Deleting a missing key is not an error.
	Delete(ctx context.Context, key []byte) (DeleteResult, error)
	// DeleteRange removes the keys in [from, to), without an upper bound if to is empty. It is
	// atomic for up to 16,384 keys. A larger range may be removed in several steps, in
	// ascending key order.
	DeleteRange(ctx context.Context, from, to []byte) (DeleteResult, error)
	// DeletePrefix is DeleteRange for the keys that begin with prefix. An empty prefix selects all
	// keys.
	DeletePrefix(ctx context.Context, prefix []byte) (DeleteResult, error)
	// CompareAndSwap sets key to value if the key's mod revision equals expected. Pass 0 to require
	// that the key does not exist. If the comparison fails, the result has the current item.
	CompareAndSwap(ctx context.Context, key []byte, expected Revision, value []byte) (SwapResult, error)
	// Txn executes a transaction atomically. The result reports whether its comparisons held.
	Txn(ctx context.Context, txn Txn) (TxnResult, error)

	// Watch returns an iterator over the changes to the keys that opts select, in revision order.
	// It runs until ctx ends or the watch fails. The iterator then yields the error and stops.
	Watch(ctx context.Context, opts WatchOptions) iter.Seq2[WatchBatch, error]

	// Stream returns the named stream, which need not exist. It does not block. If you wrap a DB,
	// override this method to return NewStream(wrapper, name). Otherwise the stream's calls bypass
	// the wrapper's Txn and ReadStream.
	Stream(name string) *Stream
	// ReadStream returns a page of a stream's messages. By default it fails with ErrNoStream if the
	// stream does not exist. Set opts.Wait to wait for the stream instead. If the message at
	// opts.Offset has been removed, ReadStream fails with an *OffsetError that matches
	// ErrCompacted. Set opts.SkipRemoved to start at the oldest remaining message instead.
	ReadStream(ctx context.Context, name string, opts StreamReadOptions) (StreamPage, error)
	// Streams returns a page of the store's streams, sorted by name.
	Streams(ctx context.Context, opts StreamListOptions) (StreamList, error)
	// ReportJobs adds jobs that have ended to the metrics of a node that has the store, at most once. It
	// stores nothing. Workers, consumers and periodic jobs call it, so a program doesn't have to.
	ReportJobs(ctx context.Context, report JobReport) error

	// Grant creates a lease that expires ttl after its last renewal. ttl must be at least 1 s.
	Grant(ctx context.Context, ttl time.Duration) (LeaseID, error)
	// KeepAlive renews a lease. It fails with ErrLeaseNotFound if the lease does not exist.
	KeepAlive(ctx context.Context, id LeaseID) error
	// Revoke ends a lease and deletes the keys attached to it, all in a single revision. It fails
	// with ErrLeaseNotFound if the lease does not exist.
	Revoke(ctx context.Context, id LeaseID) error
}
