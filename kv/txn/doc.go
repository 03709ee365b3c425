// Package txn runs transactions that are written as functions, on an embedded or a remote store.
// Packages kv and client re-export [Update], [Read] and [Tx].
//
//	err := txn.Update(ctx, db, func(tx *txn.Tx) error {
//		item, err := tx.Get([]byte("draft"))
//		if err != nil {
//			return err
//		}
//		tx.Put([]byte("published"), item.Value)
//		tx.Delete([]byte("draft"))
//		return nil
//	})
//
// The function passed to Update reads the store at one revision, and its writes are buffered. The
// writes are committed together if the data that the function read is still unchanged. Otherwise
// the function is called again, so it must have no side effects outside the transaction. Use
// [Tx.OnCommit] for side effects. The guide is docs/guides/transactions.md.
package txn
