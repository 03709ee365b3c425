package txn

import (
	"context"
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope/turns"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// errDeferred ends an attempt whose commit has to wait for other Updates; see package turns.
var errDeferred = errors.New("txn: deferred")

// maxTurnBytes limits the items that the wait for a turn returns, by their last known size.
const maxTurnBytes = 256 << 10

// turnStalls lengthens the first pause after a conflict in a turn, which means that another node is busy
// with the same keys.
const turnStalls = 5

// commitContext returns the context of a commit. An attempt in which a nested write has committed
// takes no turn, since it should be repeated only after an actual conflict.
func (tx *Tx) commitContext() context.Context {
	ctx := tx.ctx
	if ctx.Value(txscope.EnclosingKey{}) != nil {
		ctx = context.WithValue(ctx, txscope.EnclosingKey{}, nil) // reportCommit does that, and leaves out metadata.
	}
	if !tx.contention.queued && len(tx.nesting.committed()) > 0 {
		return ctx
	}
	return turns.With(ctx, tx.contention.ticket)
}

// awaitTurn begins an attempt after a deferred one. The request that waits also prefetches the keys
// that the deferred attempt has read.
func (tx *Tx) awaitTurn(deferred *Tx) {
	var ops []model.Op
	size := 0
	for _, e := range deferred.buffer.all() {
		size += len(e.key) + len(e.stored.Value) + kvlimit.ItemOverheadBytes
		if e.cached && size <= maxTurnBytes {
			ops = append(ops, model.Get(e.key))
		}
	}
	if len(ops) == 0 { // A request without operations would give up the place.
		ops = append(ops, model.Nested(model.Txn{}))
	}
	tx.unconfirmed = mayReadLocally(tx.ctx)
	began := time.Now()
	// The attempt's own reads report an error.
	result, err := tx.db.Txn(turns.With(tx.ctx, tx.contention.ticket), model.Do(ops...).At(model.Local))
	if err == nil && tx.unconfirmed && len(result.Results) == len(ops) && ops[0].Kind == model.OpGet {
		tx.pin(result.Revision)
		for i, op := range ops {
			tx.prefetched.add(op, result.Results[i])
		}
	}
	tx.contention.conflicts++
	tx.contention.stalls = max(tx.contention.stalls, turnStalls)
	tx.contention.attemptBegan = time.Now()
	tx.contention.began = tx.contention.began.Add(time.Since(began)) // Waiting is no reason to reserve keys.
}

// leaveQueue passes on the turn of a transaction that ends without a successful commit.
func (tx *Tx) leaveQueue() {
	if !tx.contention.queued {
		return
	}
	tx.contention.queued = false
	ctx, cancel := context.WithTimeout(context.WithoutCancel(tx.ctx), turns.MaxHold)
	defer cancel()
	_, _ = tx.db.Txn(turns.With(ctx, tx.contention.ticket), model.Txn{Level: model.Local}) // Else the turn expires.
}
