package sim

import (
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/harness/sim/check"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// In plans with Crowds, the clients send more single puts, also with leases and in sessions. Such a put often
// reaches its node together with others, so that the leader packs them.

// drawsSinglePut decides whether the next operation is a singlePut. A client seldom has a lease, and makes use of it.
func (c *client) drawsSinglePut() bool {
	oneIn := 6
	if c.owner.lease != 0 {
		oneIn = 2
	}
	return c.world.Plan.Crowds && c.random.IntN(oneIn) == 0
}

// singlePut draws a put that is not in a transaction.
func (c *client) singlePut() operation {
	switch {
	case c.owner.lease == 0:
		return c.put()
	case c.random.IntN(3) == 0:
		return c.leasedPut()
	}
	return c.sessionPut()
}

// leasedPut binds a shared key to the client's lease. The history has leases only in transactions.
func (c *client) leasedPut() operation {
	put := model.PutWith(c.key(), c.value(), model.PutOptions{Lease: c.owner.lease})
	op := c.leaseOperation(kvmachine.AppendSingle(nil, put), false, nil).asks(rpc.VerbPut, &rpc.PutArgs{Key: put.Key})
	op.request = check.Txn{Txn: model.Do(put)}
	op.answer = func(out node.Proposed) check.Result {
		return check.TxnDone{TxnResult: model.TxnResult{
			Succeeded: true, Revision: model.Revision(out.Result.Value), Results: []model.OpResult{{Kind: put.Kind}},
		}}
	}
	return op
}

// sessionPut puts a key of its own, once.
func (c *client) sessionPut() operation {
	o := &c.owner
	o.sequence++
	key := fmt.Appendf(nil, "once/%d/%d", o.lease, o.sequence)
	put := putOf(key, c.value())
	op := c.leaseOperation(put.body, true, nil)
	op.request = put.request
	op.session = session.Write{ID: uint64(o.lease), Sequence: o.sequence, Acknowledged: o.sequence}
	op.answer = func(out node.Proposed) check.Result {
		c.world.told = append(c.world.told, sessionWrite{key, model.Revision(out.Result.Value)})
		return put.answer(out)
	}
	return op
}

// mayCrowd reports whether the client's operation is a put that others may arrive with.
func (c *client) mayCrowd() bool {
	return c.world.Plan.Crowds && !c.stopped && c.op.group == kvAt && commandKind(c.op.body) == putCommand
}

// crowd may send a node puts of other callers, which take the same way as the client's. They are few, because the
// checker has to infer the outcome of each uncertain one from the reads.
func (c *client) crowd(l *host) {
	if !c.mayCrowd() {
		return
	}
	w := c.world
	for range c.random.IntN(3) {
		d := &ownRequest{world: w, group: kvAt, op: putOf(c.key(), c.paddedValue(c.random.IntN(100)))}
		d.op.anywhere = c.op.anywhere
		if w.Plan.Users && c.random.IntN(2) == 0 {
			d.op.who = credentialsOf(c.random.IntN(len(w.clients)))
			d.op.verb, d.op.args = asked(d.op.request)
		}
		if d.submit(l) && !d.poll() { // The poll takes a user's put through its authorization.
			l.ownRequests = append(l.ownRequests, d)
		}
	}
}

// maybeHurry sometimes ends a waiting put's attempt so early that its entry is still in flight. It does so more often
// in a session, where the put is then repeated.
func (c *client) maybeHurry() {
	oneIn := 16
	if c.op.session.ID != 0 {
		oneIn = 3
	}
	if !c.mayCrowd() || c.random.IntN(oneIn) > 0 {
		return
	}
	left := c.travel()
	c.timeouts.Total = min(c.timeouts.Total, c.world.Now()-c.asked+left)
	c.later(left+time.Microsecond, giveUpEvent, c.attempt)
}
