package model

import "fmt"

// NextRevision is an operation that starts a new revision for the writes after it in a transaction.
// A bulk load can thus give its writes increasing revisions without a disk flush for each write.
// The other operations of the branch must be puts and deletes of single keys, without
// [Op.KeepValue] or [Op.KeepLease]. Those operations may write each key at most once per revision.
// The transaction is still executed entirely or not at all, but watches and reads at a revision see
// the intermediate states.
//
// The quota check compares each put with the key's state before the transaction. For example, a new
// key that is put twice counts as two new keys.
//
// NextRevision needs the admin right.
func NextRevision() Op { return Op{Kind: OpNextRevision} }

// checkRevisions is checkWrites for a branch with an OpNextRevision.
func checkRevisions(name string, ops []Op) error {
	start := 0
	for i := range ops {
		switch op := &ops[i]; {
		case op.Kind == OpNextRevision:
			if err := checkWrites(name, ops[start:i]); err != nil {
				return err
			}
			start = i + 1
		case (op.Kind != OpPut && op.Kind != OpDelete) || op.KeepValue || op.KeepLease:
			return &InvalidError{Field: name + " operations", Problem: fmt.Sprintf(
				"expected only plain puts and deletes in a branch with several revisions, found %v", op.Kind)}
		}
	}
	return checkWrites(name, ops[start:])
}
