package txscope

import (
	"bytes"
	"context"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// This file tells an attempt of the puts and adds that its function makes directly on a store, with Tx.Context.
// If one changes what the attempt has read, each retry would repeat it and conflict again. A repeated delete changes
// nothing, so it needs no report.

// EnclosingKey is the key under which Tx.Context has an Enclosing, while the attempt's function runs.
type EnclosingKey struct{}

// Enclosing is an attempt of Update.
type Enclosing interface {
	// NoteWrite records a put or an add that db has committed. It may keep op's slices.
	NoteWrite(db model.DB, revision model.Revision, op model.Op)
}

func enclosingIn(ctx context.Context) Enclosing {
	attempt, ok := ctx.Value(EnclosingKey{}).(Enclosing)
	if !ok || IsMaintenance(ctx) {
		return nil
	}
	return attempt
}

// NotePut reports a put that has succeeded to the attempt in ctx, if there is one.
func NotePut(ctx context.Context, db model.DB, revision model.Revision, key, value []byte) {
	if attempt := enclosingIn(ctx); attempt != nil {
		attempt.NoteWrite(db, revision, model.Put(bytes.Clone(key), bytes.Clone(value)))
	}
}

// NoteTxn is NotePut for the puts and adds that a transaction has executed.
func NoteTxn(ctx context.Context, db model.DB, txn *model.Txn, result *model.TxnResult) {
	if attempt := enclosingIn(ctx); attempt != nil {
		noteBranch(attempt, db, result.Revision, txn, result)
	}
}

func noteBranch(attempt Enclosing, db model.DB, revision model.Revision, txn *model.Txn, result *model.TxnResult) {
	ops := txn.Failure
	if result.Succeeded {
		ops = txn.Success
	}
	for i := range min(len(ops), len(result.Results)) {
		op := &ops[i]
		if inner := result.Results[i].Txn; op.Kind == model.OpTxn && inner != nil {
			noteBranch(attempt, db, revision, op.Txn, inner)
		}
		if op.Kind == model.OpPut || op.Kind == model.OpAdd {
			attempt.NoteWrite(db, revision, model.Op{Kind: op.Kind, Key: bytes.Clone(op.Key), Value: bytes.Clone(op.Value)})
		}
	}
}
