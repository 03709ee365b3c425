package kv

import (
	"context"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// DB is the interface that *kv.Store, *client.Client and *coord.Session implement, and [Host.DB] returns.
// See [model.DB] for its methods.
type DB = model.DB

var _ DB = (*Store)(nil)

// Tx is the transaction that [Update] and [Read] pass to their function; see [txn.Tx] for its
// methods, such as [txn.Tx.Get], [txn.Tx.Range], [txn.Tx.Put], [txn.Tx.Delete] and [txn.Tx.Append].
type Tx = txn.Tx

// ErrConditionFailed means that a condition of Tx.Require does not hold. The transaction was not committed.
var ErrConditionFailed = txn.ErrConditionFailed

// Update runs fn in a strictly serializable transaction, and commits the writes exactly once if fn
// returns nil. After a conflict with another write, Update calls fn again, so fn must have no side
// effects outside the transaction. See [txn.Update].
func Update(ctx context.Context, db DB, fn func(*Tx) error) error { return txn.Update(ctx, db, fn) }

// Read runs fn in a read-only transaction, in which all reads see the same revision. See [txn.Read].
func Read(ctx context.Context, db DB, fn func(*Tx) error) error { return txn.Read(ctx, db, fn) }

// ReadAt is like [Read], but level chooses the revision. See [txn.ReadAt].
func ReadAt(ctx context.Context, db DB, level ReadLevel, fn func(*Tx) error) error {
	return txn.ReadAt(ctx, db, level, fn)
}
