package kvop

import (
	"errors"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// ErrMalformed means that a request is not encoded correctly, or has an invalid session sequence number. It is the Err
// of a [model.InvalidError].
var ErrMalformed = errors.New("malformed")

// Branch returns the success branch of t if succeeded is true, and otherwise the failure branch.
func Branch(t *model.Txn, succeeded bool) []model.Op {
	if succeeded {
		return t.Success
	}
	return t.Failure
}

// NextRevision is an operation that starts a new revision for the writes after it in a transaction.
// A bulk load can thus give its writes increasing revisions without a disk flush for each write.
// The other operations of the branch must be puts and deletes of single keys, without
// [model.Op.KeepValue] or [model.Op.KeepLease]. Those operations may write each key at most once per revision.
// The transaction is still executed entirely or not at all, but watches and reads at a revision see
// the intermediate states.
//
// The quota check compares each put with the key's state before the transaction. For example, a new
// key that is put twice counts as two new keys.
//
// NextRevision needs the admin right.
func NextRevision() model.Op { return model.Op{Kind: model.OpNextRevision} }
