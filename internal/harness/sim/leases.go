package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc/retry"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/harness/sim/check"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// In some plans (Plan.Leases) the clients also hold leases and write in sessions. The history is
// checked as in every plan (expiries.go), and so are these laws:
//
//   - a lease and its keys live as long as its owner was promised;
//   - a lease that is not renewed expires soon after its TTL, even across leader changes;
//   - time in which nothing can commit does not count against it (leases_clock.go);
//   - a long lease does not keep an idle store writing (leases_long.go);
//   - nor does a lease that is renewed in time, apart from its renewals (leases_renewed.go);
//   - a write in a session is applied once, however often it was sent;
//   - a lock stays with its holder while the holder's lease lives, and fencing tokens only increase.

// owner is a client's view of its lease.
type owner struct {
	lease model.LeaseID // 0: none
	ttl   time.Duration
	// promised is the earliest time at which the lease may expire, and known the entry that
	// guarantees it.
	promised time.Duration
	known    raft.Index
	// leased is set if the lease has a key as of entry known. token is the lock's fencing token, or
	// 0 if the owner doesn't hold the lock.
	leased bool
	token  model.Revision
	// grants counts the client's leases, and sequence the writes in the current one.
	grants, sequence uint64
}

// sessionWrite is a write in a session that was acknowledged.
type sessionWrite struct {
	key      []byte
	revision model.Revision
}

// nothing stands in the history for an operation that changes no key and returns the revision.
var nothing = check.Delete{Op: model.Delete([]byte("nothing"))}

// drawLeaseOperation draws an operation of a client that holds a lease.
func (c *client) drawLeaseOperation() operation {
	o := &c.owner
	if o.lease == 0 {
		return c.grant()
	}
	if c.world.Plan.Owners && c.random.IntN(8) == 0 {
		return c.grantSpare()
	}
	switch n := c.random.IntN(20); {
	case n < 7:
		return c.renew()
	case n < 8:
		id := o.lease
		o.lease = 0 // the request may still take effect, even if it seems to fail
		return c.revoke(id)
	case n < 11:
		txn := model.Do(model.PutWith(leaseKey(o.lease), c.value(), model.PutOptions{Lease: o.lease}))
		done := func(out node.Proposed) { o.leased, o.known = true, max(o.known, out.Index) }
		return c.leaseOperation(kvmachine.AppendTxn(nil, txn), false, done).asksTxn(txn)
	case n < 15 && o.token == 0:
		return c.lock()
	case n < 15:
		return c.unlock()
	}
	return c.sessionWrite()
}

func leaseKey(id model.LeaseID) []byte { return fmt.Appendf(nil, "leased/%d", id) }

// leaseOperation returns an operation that calls done when it succeeds. If it is refused because
// the lease or session is gone, the client drops its lease.
func (c *client) leaseOperation(body []byte, repeatable bool, done func(node.Proposed)) operation {
	return operation{request: nothing, body: body, rules: retry.Request{Repeatable: repeatable},
		answer: func(out node.Proposed) check.Result {
			done(out)
			if txn, ok := out.Result.Data.(*model.TxnResult); ok {
				return check.TxnDone{TxnResult: *txn}
			}
			return check.Deleted{DeleteResult: model.DeleteResult{Revision: model.Revision(out.Result.Value)}}
		},
		refused: func(err error) {
			if errors.Is(err, model.ErrLeaseNotFound) || errors.Is(err, model.ErrSessionEnded) {
				c.ended()
			}
		}}
}

// asks sets the operation's verb and arguments at the client port.
func (o operation) asks(verb rpc.Verb, args rpc.Message) operation {
	o.verb, o.args = verb, args
	return o
}

// asksTxn makes the operation a transaction, at the client port and in the history.
func (o operation) asksTxn(txn model.Txn) operation {
	o.request = check.Txn{Txn: txn}
	return o.asks(rpc.VerbTxn, &rpc.TxnArgs{Txn: txn})
}

// revoke ends a lease.
func (c *client) revoke(id model.LeaseID) operation {
	op := c.leaseOperation(kvmachine.AppendRevoke(nil, id), false, nil).asks(rpc.VerbRevoke, &rpc.RevokeArgs{})
	op.request = check.Revoke{Lease: id}
	op.answer = func(out node.Proposed) check.Result {
		return check.Revised{Revision: model.Revision(out.Result.Value)}
	}
	return op
}

// ended records that the client's lease no longer exists, and checks that it did not expire early.
func (c *client) ended() {
	if c.owner.lease == 0 {
		return
	}
	if o := &c.owner; o.promised > c.world.Now() {
		c.world.violate(fmt.Errorf("leases: lease %d of client %d is gone, and was promised to live until %v",
			o.lease, c.number, o.promised))
	}
	c.world.coverage.add(leaseEnded)
	c.owner.lease = 0
}

func (c *client) grant() operation {
	o := &c.owner
	o.grants++
	id := model.LeaseID(c.number+1)<<32 | model.LeaseID(o.grants)
	ttl := time.Second + time.Duration(c.random.IntN(2000))*time.Millisecond
	return c.leaseOperation(c.grantEntry(id, ttl), false, func(out node.Proposed) {
		*o = owner{lease: id, ttl: ttl, grants: o.grants, known: out.Index}
		c.promise()
	}).asks(rpc.VerbGrant, &rpc.GrantArgs{})
}

// renew returns the lease its TTL again, counted from when the operation began.
func (c *client) renew() operation {
	return c.leaseOperation(kvmachine.AppendRenew(nil, c.owner.lease), true, func(out node.Proposed) {
		if missing, _ := out.Result.Data.(kvmachine.MissingLeases); len(missing) > 0 {
			c.ended()
			return
		}
		c.owner.known = max(c.owner.known, out.Index)
		c.promise()
	}).asks(rpc.VerbRenew, &rpc.RenewArgs{})
}

// promise records the earliest time at which the lease may expire. The leader's clock may be fast.
func (c *client) promise() {
	o := &c.owner
	fastest := max(slices.Max(c.world.Plan.Skew), 0)
	o.promised = max(o.promised, c.began+o.ttl*1_000_000/time.Duration(1_000_000+fastest)-time.Millisecond)
}

// once returns an operation that runs a transaction exactly once. Abandoned attempts may still arrive.
func (c *client) once(txn model.Txn, done func(node.Proposed)) operation {
	o := &c.owner
	o.sequence++
	op := c.leaseOperation(kvmachine.AppendTxn(nil, txn), true, done).asksTxn(txn)
	op.session = session.Write{ID: uint64(o.lease), Sequence: o.sequence, Acknowledged: o.sequence}
	return op
}

// sessionWrite puts a key of its own, once.
func (c *client) sessionWrite() operation {
	key := fmt.Appendf(nil, "once/%d/%d", c.owner.lease, c.owner.sequence+1)
	txn := model.If(model.Version([]byte("switch")).Equals(c.random.Uint64N(2))).Then(model.Put(key, c.value())).
		Else(model.Put([]byte("switch"), nil), model.Put(key, c.value()))
	return c.once(txn, func(out node.Proposed) {
		c.world.told = append(c.world.told, sessionWrite{key, model.Revision(out.Result.Value)})
	})
}

// locked is the key of the lock, which belongs to the lease of its holder.
var locked = []byte("lock")

// lock takes the lock if it is free: with a key that has to be absent, as package kv/coord does.
// The revision at which the key was created is the token.
func (c *client) lock() operation {
	newest := c.world.newestToken
	txn := model.If(model.CreateRevision(locked).Equals(0)).
		Then(model.PutWith(locked, c.value(), model.PutOptions{Lease: c.owner.lease}), model.Get(locked))
	return c.once(txn, func(out node.Proposed) {
		r := out.Result.Data.(*model.TxnResult)
		if !r.Succeeded {
			return
		}
		c.owner.token, c.owner.known = r.Results[1].Item.CreateRevision, max(c.owner.known, out.Index)
		if c.owner.token <= newest {
			c.world.violate(fmt.Errorf(
				"leases: client %d is given the lock with token %d, and another one had %d before",
				c.number, c.owner.token, newest))
		}
		c.world.newestToken = max(c.world.newestToken, c.owner.token)
		c.world.coverage.add(lockTaken)
	})
}

// unlock returns the lock up.
func (c *client) unlock() operation {
	mine := model.CreateRevision(locked).Equals(c.owner.token)
	c.owner.token = 0 // the request may still take effect, even if it seems to fail
	return c.once(model.If(mine).Then(model.Delete(locked)), func(node.Proposed) {})
}

// checkLeases checks, after a machine has applied entries, that the leases that must still be alive
// exist with their keys.
func (w *World) checkLeases(m *recordedMachine) {
	applied := raft.Index(m.Applied())
	for _, c := range w.clients {
		o := &c.owner
		if o.lease == 0 || o.known > applied || o.promised <= w.Now() {
			continue
		}
		status, err := m.LeaseStatus(o.lease)
		if err != nil {
			w.violate(fmt.Errorf(
				"leases: at entry %d %s has no lease %d, which is promised to live until %v, as entry %d says",
				applied, m.host.id, o.lease, o.promised, o.known))
		} else if o.leased && len(status.Keys) == 0 {
			w.violate(fmt.Errorf("leases: at entry %d %s has lost the key of lease %d, which lives",
				applied, m.host.id, o.lease))
		}
		if o.token == 0 {
			continue
		}
		if got, err := m.Get(locked, model.Latest); err != nil || got.Item.CreateRevision != o.token {
			w.violate(fmt.Errorf("leases: at entry %d on %s client %d has lost the lock that it holds with token %d; "+
				"the token there is %d (%v)", applied, m.host.id, c.number, o.token, got.Item.CreateRevision, err))
		}
	}
}

const (
	// failoverTTL is the TTL of the lease that tests a leader change, and spentTTL how much of it
	// has passed at the change.
	failoverTTL = 4 * time.Second
	spentTTL    = 2500 * time.Millisecond
	// endsWithin is how long after its TTL a lease may expire, in addition to the time without a
	// leader.
	endsWithin = time.Second
)

// checkLeaseFailover checks that a leader change neither shortens a lease nor restarts its TTL. All nodes
// must be healthy.
func (w *World) checkLeaseFailover(hosts []*host) error {
	if !w.Plan.Leases {
		return nil
	}
	const id = 7
	if err := w.grantLease(hosts, id, failoverTTL); err != nil {
		return err
	}
	granted := w.Now()
	if err := w.run("most of a TTL", failoverTTL, func() bool { return w.Now() >= granted+spentTTL }); err != nil {
		return err
	}
	victim := w.leader(hosts, kvAt)
	died := w.Now()           // so many followers may go down that nothing commits
	for _, l := range hosts { // a restarted replica has to know the remaining time, too
		if l != victim && w.random.IntN(2) == 0 {
			l.die(w.random.IntN(2) == 0)
			l.restartIn(time.Millisecond)
		}
	}
	if err := w.run("nodes started again", leaderWithin+convergeWithin, func() bool {
		return w.converged(hosts)
	}); err != nil {
		return err
	}
	if victim = w.leader(hosts, kvAt); victim == nil {
		return nil
	}
	victim.die(w.random.IntN(2) == 0)
	victim.restartIn(time.Millisecond)
	if err := w.run("another leader", leaderWithin+startWithin, func() bool {
		return w.leader(hosts, kvAt) != nil
	}); err != nil {
		return err
	}
	left := w.Now() - died
	slowest := -min(slices.Min(w.Plan.Skew), 0)
	most := failoverTTL*1_000_000/time.Duration(1_000_000-slowest) + left + endsWithin
	gone := func() bool { return w.leaseGone(hosts, id) }
	if err := w.run("the end of a lease", 2*failoverTTL+most, gone); err != nil {
		return err
	}
	fastest := max(slices.Max(w.Plan.Skew), 0)
	if lived := w.Now() - granted; lived > most ||
		lived < failoverTTL*1_000_000/time.Duration(1_000_000+fastest)-endsWithin/2 {
		return fmt.Errorf(
			"leases: a lease of %v lived for %v over a change of the leader that took %v; expected %v at most",
			failoverTTL, lived, left, most)
	}
	w.coverage.add(leasePassedOn)
	if err := w.outlastStall(hosts, id+1, 2*time.Second, 0); err != nil {
		return err
	}
	if err := w.checkRenewedLease(hosts); err != nil {
		return err
	}
	if err := w.outlastStall(hosts, renewedLease+1, renewedTTL, time.Second); err != nil {
		return err
	}
	return w.checkLongLease(hosts)
}

// grantLease runs until a lease is granted that is never renewed.
func (w *World) grantLease(hosts []*host, id model.LeaseID, ttl time.Duration) error {
	return w.serveLeaseEntry(hosts, kvmachine.AppendGrant(nil, id, ttl))
}

// serveLeaseEntry runs until the leader has served a grant or a renewal.
func (w *World) serveLeaseEntry(hosts []*host, body []byte) error {
	request := &ownRequest{world: w, group: kvAt}
	return w.run("a lease", servedWithin, func() bool {
		if l := w.leader(hosts, kvAt); l != nil && !request.asked() && !request.served {
			request.op = w.clients[0].leaseOperation(body, false, func(node.Proposed) {})
			request.submit(l)
		}
		return request.asked() && request.poll() && request.served
	})
}

// leaseGone reports whether there is a leader, and it does not have a lease.
func (w *World) leaseGone(hosts []*host, id model.LeaseID) bool {
	l := w.leader(hosts, kvAt)
	if l == nil {
		return false
	}
	m, _ := l.store()
	_, err := m.LeaseStatus(id)
	return err != nil
}

// compareSessions checks the keys written in sessions against the acknowledgements.
func (w *World) compareSessions(m *kvmachine.Machine) error {
	for _, told := range w.told {
		got, err := m.Get(told.key, model.Latest)
		if err != nil || got.Item.ModRevision != told.revision {
			return fmt.Errorf("leases: a session was told that %s was written at revision %d; found it at %d (%v)",
				told.key, told.revision, got.Item.ModRevision, err)
		}
	}
	var twice error
	view, err := m.Range(context.Background(), model.RangeOptions{Prefix: []byte("once/")})
	for _, item := range view.Items {
		if item.Version != 1 {
			twice = fmt.Errorf("leases: %s was written %d times in a session", item.Key, item.Version)
		}
	}
	return errors.Join(err, twice)
}
