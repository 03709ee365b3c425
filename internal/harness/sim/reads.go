package sim

import (
	"context"
	"errors"
	"fmt"
	"sort"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc/retry"
	"github.com/ledgerkv/ledgerkv/internal/harness/sim/check"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// level draws the consistency level of a read of the store.
func (c *client) level() model.ReadLevel {
	r, m := c.random, &c.seen
	switch n := r.IntN(20); {
	case n < 6:
		return model.Linearizable
	case n < 11:
		return model.Lease
	case n < 14:
		return model.Local
	case n < 15:
		return model.AtLeastIndex(model.Index(m.applied + r.Uint64N(2)))
	case n < 17:
		return model.AtLeastRevision(model.Revision(m.revision))
	}
	return model.MaxStaleness(between(r, time.Millisecond, time.Second))
}

// read returns the history's description of a read at a level, and the rules for routing it.
func (c *client) read(level model.ReadLevel) (check.Read, retry.Request) {
	rules := retry.Request{PreferNearest: c.nearby, AnyReplica: c.nearby || kvop.AllowsStale(level)}
	switch level.Kind {
	case kvop.LevelLocal:
		return check.Read{Level: check.Local}, rules
	case kvop.LevelAtLeastIndex:
		return check.Read{Level: check.AtLeast, Index: model.Index(level.Bound)}, rules
	case kvop.LevelAtLeastRevision:
		return check.Read{Level: check.AtLeast, Revision: model.Revision(level.Bound)}, rules
	case kvop.LevelMaxStaleness:
		slowest := 0
		for _, skew := range c.world.Plan.Skew {
			slowest = min(slowest, skew)
		}
		return check.Read{Level: check.MaxStaleness, Staleness: int64(trueTime(kvop.Staleness(level), slowest))}, rules
	}
	return check.Read{}, rules
}

// trueTime returns an upper bound of the true duration of d, as measured by a clock with a skew.
func trueTime(d time.Duration, skew int) time.Duration {
	return d*1_000_000/time.Duration(1_000_000+skew) + 1
}

// store returns a node's state machine, and the replica's identity for the history.
func (l *host) store() (*kvmachine.Machine, check.Replica) {
	return l.groups[kvAt].Machine().(*recordedMachine).Machine, check.Replica{Node: string(l.id), Run: l.boots}
}

func (c *client) get() operation {
	key, level, at := c.key(), c.level(), model.Latest
	if c.random.IntN(12) == 0 {
		at = model.Revision(1 + c.random.Uint64N(c.seen.revision+2))
	}
	return c.lookup(key, level, at)
}

// lookup reads a key, as it was at a revision.
func (c *client) lookup(key []byte, level model.ReadLevel, at model.Revision) operation {
	read, rules := c.read(level)
	return operation{
		request: check.Get{Key: key, At: at, Read: read},
		rules:   rules,
		level:   level,
		read: func(l *host) reply {
			m, from := l.store()
			got, err := m.Get(key, at)
			if err != nil && !errors.Is(err, model.ErrNotFound) {
				return refusal(err, from)
			}
			return reply{result: check.Got{GetResult: got, Found: err == nil, From: from}}
		},
	}
}

func (c *client) scanPrefix(prefix string) operation {
	r := c.random
	opts := model.RangeOptions{
		Prefix: []byte(prefix), Limit: r.IntN(6), Reverse: r.IntN(2) == 0, KeysOnly: r.IntN(6) == 0,
	}
	opts.CountOnly = !opts.KeysOnly && r.IntN(4) == 0
	level := c.level()
	read, rules := c.read(level)
	return operation{
		request: check.Range{Opts: opts, Read: read},
		rules:   rules,
		level:   level,
		read: func(l *host) reply {
			m, from := l.store()
			got, err := m.Range(context.Background(), opts)
			if err != nil {
				return refusal(err, from)
			}
			return reply{result: check.Ranged{RangeResult: got, From: from}}
		},
	}
}

// readTxn returns a read-only transaction, which does not go through the log.
func (c *client) readTxn() operation {
	a, b := c.key(), c.key()
	txn := model.If(model.Version(a).Greater(1)).
		Then(model.Get(a), model.Range(model.RangeOptions{Prefix: []byte("key-")})).Else(model.Get(b))
	level := model.Linearizable
	if c.random.IntN(2) == 0 {
		level = model.Lease
	}
	_, rules := c.read(level)
	return operation{request: check.Txn{Txn: txn}, rules: rules, level: level, read: func(l *host) reply {
		m, from := l.store()
		got, err := m.ReadTxn(context.Background(), txn)
		if err != nil {
			return refusal(err, from)
		}
		return reply{result: check.TxnDone{TxnResult: got}}
	}}
}

// refusal converts a machine's error to a reply. If the machine was closed because a snapshot
// replaced it, the client retries.
func refusal(err error, from check.Replica) reply {
	var revision *model.RevisionError
	if errors.As(err, &revision) {
		return reply{result: check.RevisionRefused{RevisionError: *revision, From: from}}
	}
	return reply{err: serveError(err)}
}

// wait is what an operation waits for on a node.
type wait struct {
	// err: there is nothing to wait for.
	err error
	// pending is a proposal or a read round.
	pending *request.Pending
	// index has to be applied first. If again is set, the read level must then be checked again.
	index raft.Index
	again bool
	// arrived is when the request arrived.
	arrived time.Duration
	// admission tracks the authorization of a user's request.
	admission *admission
}

// submit hands an operation to a node.
func (o *operation) submit(l *host) (w wait) {
	w.arrived = l.world.Now()
	if l.world.Plan.Users && o.verb != 0 {
		w.admission = o.admit(l)
	} else {
		o.startExecution(l, &w)
	}
	return w
}

// stampedBody returns the entry of a write with its session, and with the version of the access state that
// allowed it. a is nil if the write needed no admission.
func (o *operation) stampedBody(a *admission) []byte {
	w := o.session
	if a != nil {
		w.Allowed = a.Allowed()
	}
	if w.ID == 0 && w.Allowed == 0 {
		return o.body
	}
	return kvmachine.Stamp(o.body, w)
}

// startExecution starts to execute an operation on a node.
func (o *operation) startExecution(l *host, w *wait) {
	g := l.groups[o.group]
	switch {
	case o.body != nil:
		body := o.stampedBody(w.admission)
		o.sum = ledger.BodyChecksum(body)
		if w.admission != nil {
			l.world.recordAuthor(o, w.admission)
		}
		how := replica.AppendOptions{Ack: o.ack, Forward: o.anywhere, Async: true}
		receipt, err := g.Append(context.Background(), how, body)
		w.pending, w.err = receipt.Pending, err
		if !o.anywhere {
			break
		}
		if o.forwarded = w.err == nil && g.Role().Leader != l.id; o.forwarded {
			l.world.coverage.add(writeForwarded)
		}
	case o.group == kvAt:
		o.waitForReadLevel(l, w)
	case o.entry > g.Committed():
		if w.err = l.leading(g); w.err == nil {
			w.pending, w.err = g.SubmitRead()
		}
	}
}

// leading returns a NotLeaderError unless the host leads g.
func (l *host) leading(g *replica.Group) error {
	if r := g.Role(); r.Leader != l.id {
		return &raft.NotLeaderError{Leader: r.Leader}
	}
	return nil
}

// waitForReadLevel determines what a read of the store has to wait for, as a node's client port does.
func (o *operation) waitForReadLevel(l *host, w *wait) {
	g, reach := l.groups[kvAt], &l.world.coverage
	if w.err = g.Serving(); w.err != nil {
		return
	}
	if !kvop.AllowsStale(o.level) && !o.rules.PreferNearest && !o.anywhere {
		if w.err = l.leading(g); w.err != nil {
			return
		}
	}
	d := kvmachine.DemandOf(g, o.level)
	switch {
	case d.Round:
		if w.pending, w.err = g.SubmitRead(); w.err == nil && g.Role().Role != raft.Leader {
			reach.add(followerAsked)
		}
		return
	case o.level.Kind == kvop.LevelLease:
		reach.add(readByLease)
		l.world.laws.checkReadFresh(l, kvAt, w.arrived, d.Index)
	case o.level.Kind == kvop.LevelMaxStaleness:
		reach.add(readByEarlierRound)
		l.world.laws.checkReadFresh(l, kvAt, w.arrived-trueTime(kvop.Staleness(o.level), l.clock.skew), d.Index)
	}
	w.index, w.again = d.Index, d.Again
	if d.Index > g.Applied() {
		reach.add(readWaited)
		if !l.node.Admitted() {
			w.err = node.ErrNotAdmitted
		}
	}
}

// finish returns the reply to an operation if the node has executed it or can execute it now. It
// reports whether the reply is ready.
func (o *operation) finish(l *host, w *wait) (reply, bool) {
	if w.admission != nil {
		return o.advanceAuthorization(l, w)
	}
	return o.outcome(l, w)
}

// outcome is finish for an operation that is allowed.
func (o *operation) outcome(l *host, w *wait) (reply, bool) {
	g := l.groups[o.group]
	switch {
	case w.err != nil:
		return reply{err: w.err}, true
	case w.pending != nil:
		out, known, err := w.pending.Poll()
		if known && o.body != nil {
			l.world.checkWriteOutcome(o.group, err)
		}
		if !known || err != nil {
			return reply{err: err}, known
		}
		if o.body != nil {
			l.world.laws.checkAcknowledgement(l, o, out)
			if refusal, ok := out.Result.Data.(*model.InvalidError); ok {
				l.world.countRefusal(refusal)
				if o.refused != nil {
					o.refused(refusal)
				}
				return reply{err: refusal}, true
			}
			if busy, ok := out.Result.Data.(error); ok && errors.Is(busy, node.ErrBusy) {
				return reply{err: busy}, true
			}
			if out.Ack == node.AckLeader {
				return reply{}, true // it may still be lost
			}
			return reply{result: o.answer(out)}, true
		}
		l.world.laws.checkReadFresh(l, o.group, w.arrived, out.Index)
		if applied := g.Applied(); applied < out.Index {
			l.world.violate(fmt.Errorf("law 8: %s serves a read at entry %d of group %d, and has applied %d",
				l.id, out.Index, o.group+1, applied))
		}
		return o.serveRead(l), true
	case g.Role().Err != nil:
		return reply{err: g.Role().Err}, true
	}
	if g.Applied() >= w.index && w.again {
		d := kvmachine.DemandOf(g, o.level)
		w.index, w.again = d.Index, d.Again
	}
	if g.Applied() < w.index {
		return reply{}, false
	}
	return o.serveRead(l), true
}

// serveRead runs the read, if the replica is able to serve.
func (o *operation) serveRead(l *host) reply {
	if err := l.groups[o.group].Serving(); err != nil {
		return reply{err: err}
	}
	if o.group == kvAt {
		if !replayed(l.groups[kvAt]) {
			return reply{err: node.ErrNotReady}
		}
		l.world.laws.neverGoesBack(l)
	}
	return o.read(l)
}

// replayed is Group.WaitReplayed without the wait.
func replayed(g *replica.Group) bool {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return g.WaitReplayed(ctx) == nil
}

// neverGoesBack checks that a node serves no older state of the store than it has served before,
// even across restarts (law 8).
func (k *laws) neverGoesBack(l *host) {
	applied := l.groups[kvAt].Applied()
	if applied < l.shown && !l.lost && !l.cameBackEmpty {
		k.world.violate(fmt.Errorf("law 8: %s serves a read at entry %d, and has served one at %d before",
			l.id, applied, l.shown))
	}
	l.shown = applied
}

// checkReadCommitted checks that an entry that a client reads was committed (law 8). The check does
// not depend on another entry overwriting it later.
func (k *laws) checkReadCommitted(l *host, at int, id raft.EntryID) {
	if last := raft.Index(len(k.committed[at])); id.Index > last && !l.lost {
		k.world.violate(fmt.Errorf("law 8: %s shows a client entry %s of group %d, and %d entries have been committed",
			l.id, id, at+1, last))
	}
}

// checkReadFresh checks that a read is served at or above every entry that some replica considered committed
// by a given time (law 8), whether or not a client could see the difference.
func (k *laws) checkReadFresh(l *host, at int, by time.Duration, index raft.Index) {
	known := k.committed[at]
	n := sort.Search(len(known), func(i int) bool { return known[i].at > by })
	if index < raft.Index(n) {
		k.world.violate(fmt.Errorf("law 8: %s serves a read at entry %d of group %d, and %d had been committed by %v",
			l.id, index, at+1, n, by))
	}
}

// checkReadLease checks that a replica that would serve reads by its lease now knows everything that was
// committed (law 8).
func (k *laws) checkReadLease(l *host, at int) {
	if k.world.Plan.Lease == 0 || !l.up() || l.groups[at] == nil {
		return
	}
	if index, ok := l.groups[at].LeaseRead(); ok {
		k.world.coverage.add(leaseHeld)
		if n := len(k.committed[at]); index < raft.Index(n) {
			k.world.violate(fmt.Errorf("law 8: %s has a lease in group %d at entry %d, and %d is committed",
				l.id, at+1, index, n))
		}
	}
}
