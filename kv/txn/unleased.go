package txn

import (
	"errors"
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A table's put must not detach a row from its lease unnoticed, and nothing records which tables have leases. A read of
// each row would cost a round trip, and make puts conflict with each other. So an attempt assumes that the row has no
// lease, and its commit checks that. If it was wrong, the next attempt reads the row.

// AssumeUnleased implements txscope.Buffer.
func (r *reader) AssumeUnleased(key []byte) bool {
	tx, guard := (*Tx)(r).lock()
	defer guard.Unlock()
	e := tx.buffer.find(key)
	tx.noteSeen(key, e)
	switch {
	case tx.buffer.deletes(key):
		return true
	case e != nil && e.kind == model.OpPut:
		return e.lease == 0
	case e != nil && e.read:
		return e.stored.Lease == 0
	case tx.scope.Leased[string(key)]:
		return false
	}
	tx.buffer.entry(key).unleased = true
	return true
}

// appendAssumed appends a comparison for each written key that is assumed to have no lease.
func (tx *Tx) appendAssumed(compares []model.Compare) []model.Compare {
	for _, e := range tx.buffer.all() {
		if e.unleased && e.kind != 0 {
			compares = append(compares, model.KeyLease(e.key).Equals(0))
		}
	}
	return compares
}

// send sends a commit, to which it adds the assumptions.
func (tx *Tx) send(t *model.Txn) (model.TxnResult, error) {
	send := func(t model.Txn) (model.TxnResult, error) {
		return tx.db.Txn(once.Request(tx.commitContext()), once.Mark(t, session.Write{}))
	}
	own := len(t.Compares)
	t.Compares = tx.appendAssumed(t.Compares)
	result, err := send(*t)
	if len(t.Compares) == own || !errors.Is(err, model.ErrTooLarge) || errors.Is(err, once.ErrUncertain) {
		return result, err
	}
	// The limits are for the program's own reads and writes, so assumptions that don't fit are checked just before.
	if wrong, err := tx.checkAssumed(); wrong || err != nil {
		return model.TxnResult{}, err
	}
	without := *t
	without.Compares = t.Compares[:own]
	return send(without)
}

// checkAssumed reports whether an assumption is wrong now, and records such keys for the later attempts.
func (tx *Tx) checkAssumed() (wrong bool, _ error) {
	assumed := tx.appendAssumed(nil)
	leased := map[string]bool{}
	for batch := range slices.Chunk(assumed, assumedBatch) {
		holds, _, err := tx.evaluate(tx.ctx, slices.Collect(slices.Chunk(batch, 1)))
		if err != nil {
			return false, err
		}
		for i, c := range batch {
			if !holds[i] {
				leased[string(c.Key)] = true
			}
		}
	}
	if len(leased) == 0 {
		return false, nil
	}
	maps.Copy(leased, tx.scope.Leased)
	tx.scope.Leased = leased
	return true, nil
}

// assumedBatch is the number of assumptions in one request of checkAssumed. It fits with keys of any size.
const assumedBatch = 512
