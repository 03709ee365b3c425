package sim

import (
	"fmt"
	"math/rand/v2"

	"github.com/ledgerkv/ledgerkv/internal/harness/sim/check"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// drawCounts enables count comparisons and adds in half of the plans with nested transactions.
func (p *Plan) drawCounts(r *rand.Rand) { p.Counts = p.Nested && !p.Users && r.IntN(2) == 0 }

// counting returns a transaction that counts the shared keys, sometimes in one scan with another
// comparison. Either branch writes a unique value, and changes a counter.
func (c *client) counting() operation {
	key, from, to := c.key(), []byte("key-"), []byte("key-9")
	count := model.Count(from, to).Equals(c.random.Uint64N(uint64(c.world.Plan.Keys) + 1))
	count.Operator = model.Operator(1 + c.random.IntN(4))
	txn := model.If(count)
	if c.random.IntN(2) == 0 {
		txn = model.If(model.ModRevision(from).Less(model.Revision(c.seen.revision+1)).ForRange(to), count)
	}
	counter := fmt.Appendf(nil, "sum-%d", c.random.IntN(2))
	otherwise := model.Add(counter, -c.random.Int64N(10))
	if c.random.IntN(8) == 0 {
		otherwise = model.Delete(counter)
	}
	txn = txn.Then(model.Put(key, c.value()), model.Add(counter, c.random.Int64N(100)), model.Get(counter)).
		Else(model.Put(key, c.value()), otherwise)
	answer := func(out node.Proposed) check.Result {
		c.world.coverage.add(transactionCounted)
		return check.TxnDone{TxnResult: *out.Result.Data.(*model.TxnResult)}
	}
	return operation{request: check.Txn{Txn: txn}, body: kvmachine.AppendTxn(nil, txn), answer: answer}
}
