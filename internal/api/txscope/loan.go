package txscope

import (
	"context"
	"errors"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// View is one revision of a replica in this process. It is valid during Borrower.ReadView.
//
// Its methods call fn until that returns false. An item is valid only during the call, and fn must not use the view.
type View interface {
	// Machine identifies the replica's state machine in this process. A restore may use a revision again, but only in
	// a new machine.
	Machine() uint64
	// Range visits the keys in [from, to).
	Range(from, to []byte, reverse bool, fn func(*model.Item) bool) error
	// GetEach visits the item of each key. That of a missing key is zero.
	GetEach(keys [][]byte, fn func(*model.Item) bool) error
}

// Borrower reads from a View.
type Borrower interface {
	// ReadView must be short, and must neither block nor call the program's code, because a restore and Close wait for
	// it. It returns the view's errors as they are. It may be called again for the same Loan, and only the last call
	// counts.
	ReadView(View) error
}

// Loan is one call of a store, which waits for a read level and then lends a view. It is not safe for concurrent use.
type Loan struct {
	Borrower Borrower
	// FewKeys says that the borrower reads a few keys and no range. An engine's cache may then serve as the view.
	FewKeys bool
	// The borrower reads either Range or Key, and then Keys, which it may set in ReadView. These are for the store's
	// statistics and its automatic compaction.
	Range model.RangeOptions
	Key   []byte
	Keys  [][]byte
	// Result has the Revision of the view. The borrower sets Count and More, as a read of Range would.
	Result model.RangeResult
}

// ErrNoView means that a DB has read nothing for a Loan, and that the caller has to use requests.
var ErrNoView = errors.New("the store can't lend a view")

// Local is a DB that may have a replica in this process.
type Local interface {
	// Lend is the function of that name.
	Lend(ctx context.Context, loan *Loan, at model.GetOptions) error
	// Replica is ReplicaOf.
	Replica() model.DB
	// EntryLimit is the function of that name.
	EntryLimit() int
}

// localOf returns nil for a wrapper, even if that embeds a store, because it has to see every read.
func localOf(db model.DB) Local {
	switch db := db.(type) {
	case interface{ localFor(any) Local }:
		return db.localFor(db)
	case Router:
		if db.IsEmbedded() {
			return db
		}
	}
	return nil
}

// IsLocal reports whether db is likely to lend a view.
func IsLocal(db model.DB) bool { return localOf(db) != nil }

// Lend serves a loan at a level and a revision. It fails with ErrNoView, or as DB.Range does.
func Lend(ctx context.Context, db model.DB, loan *Loan, at model.GetOptions) error {
	if local := localOf(db); local != nil {
		return local.Lend(ctx, loan, at)
	}
	return ErrNoView
}

// ReplicaOf returns the store in this process from which a handle now reads. It returns db if there is none.
func ReplicaOf(db model.DB) model.DB {
	if local := localOf(db); local != nil {
		return local.Replica()
	}
	return db
}
