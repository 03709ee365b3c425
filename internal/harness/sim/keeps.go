package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// drawKeeps enables puts that keep a value or a lease in half of the plans with leases. Plans with
// streams or owners raise the format in their own way.
func (p *Plan) drawKeeps(r *rand.Rand) {
	p.Keeps = p.Leases && p.Streams.Count == 0 && !p.Owners && r.IntN(2) == 0
}

// keeping returns a transaction that mostly keeps the value or the lease of a key, and reads the
// outcome. It also writes a unique value, by which the checker can place it.
func (c *client) keeping() operation {
	key := fmt.Appendf(nil, "kept-%d", c.random.IntN(2))
	plain := model.PutWith(key, c.value(), model.PutOptions{Lease: c.owner.lease})
	put, kept := plain, 1+c.random.IntN(3)
	if kept&1 != 0 {
		put.KeepValue, put.Value = true, nil
	}
	if kept&2 != 0 {
		put.KeepLease, put.Lease = true, 0
	}
	write, mayBeMissing := model.Nested(model.If(model.Version(key).Greater(0)).Then(put).Else(plain)), false
	switch c.random.IntN(8) {
	case 0:
		write = model.Delete(key)
	case 1, 2:
		write, mayBeMissing = put, true
	}
	txn := model.Do(model.Put(c.key(), c.value()), write, model.Get(key))
	op := c.leaseOperation(kvmachine.AppendTxn(nil, txn), false, func(out node.Proposed) {
		if item := out.Result.Data.(*model.TxnResult).Results[2].Item; put.KeepLease &&
			item.Version > 1 && item.Lease != 0 {
			c.world.coverage.add(leaseKept)
		}
	}).asksTxn(txn)
	refused := op.refused
	op.refused = func(err error) {
		switch {
		case !errors.Is(err, model.ErrNotFound):
			refused(err)
		case mayBeMissing:
			c.world.coverage.add(keptKeyMissing)
		default:
			c.world.violate(fmt.Errorf("keeps: a put of %s that runs only if the key exists was refused: %w", key, err))
		}
	}
	return op
}
