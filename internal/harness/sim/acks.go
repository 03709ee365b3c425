package sim

import (
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// In some plans the clients choose how appends to the log are acknowledged, and append batches,
// too.

// drawAck draws the acknowledgement of an append.
func (c *client) drawAck() node.Ack { return node.Ack(c.random.IntN(3)) }

// batchRequest is a batch that a node was asked to append. The history records each of its entries
// as an append by a separate client.
type batchRequest struct {
	host    *host
	life    int
	ops     []operation
	receipt request.Receipt
}

// batch asks a node to append a batch.
func (c *client) batch(l *host) {
	w := c.world
	b := &batchRequest{host: l, life: l.life}
	o := replica.AppendOptions{Ack: c.drawAck(), Forward: c.random.IntN(2) == 0, Async: true}
	var bodies [][]byte
	for range 1 + c.random.IntN(6) {
		op := c.append()
		op.ack, op.sum = o.Ack, ledger.BodyChecksum(op.body)
		w.callers++
		op.id = w.history.Invoke(len(w.clients)+w.callers, int64(w.Now()), op.request)
		bodies, b.ops = append(bodies, op.body), append(b.ops, op)
	}
	var err error
	if b.receipt, err = l.appendInOrder(o, bodies); err != nil {
		b.fail(err)
		return
	}
	for i := range b.ops {
		b.ops[i].forwarded = l.groups[logAt].Role().Leader != l.id
	}
	l.batches = append(l.batches, b)
}

// poll checks for the outcome of the batch, and reports whether it is known.
func (b *batchRequest) poll() bool {
	last, known, err := b.receipt.Pending.Poll()
	switch {
	case known && err == nil:
		b.receipt.Proposed = last
		b.done()
	case known:
		b.fail(err)
	}
	return known
}

func (b *batchRequest) done() {
	w := b.host.world
	if last := b.receipt.Entry(len(b.ops) - 1); last.Index != b.receipt.Index {
		w.violate(fmt.Errorf("%s says that a batch ends at %d, and that its last entry is %d",
			b.host.id, b.receipt.Index, last.Index))
		return
	}
	for i := range b.ops {
		op, out := &b.ops[i], b.receipt.Entry(i)
		w.laws.checkAcknowledgement(b.host, op, out)
		if out.Ack == node.AckLeader {
			w.history.Lose(op.id, int64(w.Now()))
		} else {
			w.history.Return(op.id, int64(w.Now()), op.answer(out))
		}
	}
	w.coverage.add(batchAppended)
}

// fail records the batch's appends as failed, or as uncertain if err is node.ErrUncertain.
func (b *batchRequest) fail(err error) {
	w := b.host.world
	for i := range b.ops {
		if errors.Is(err, node.ErrUncertain) {
			w.history.Lose(b.ops[i].id, int64(w.Now()))
		} else {
			w.history.Fail(b.ops[i].id, int64(w.Now()))
		}
	}
}

// acknowledgements are the receipts that clients got for entries that no quorum had yet, keyed by
// the checksum of the body.
type acknowledgements map[uint64]node.Proposed

// checkAckLevel checks the level of an acknowledgement.
func (k *laws) checkAckLevel(l *host, o *operation, out node.Proposed) {
	if out.Ack != node.AckQuorum && out.Ack != o.ack {
		k.world.violate(fmt.Errorf("%s was asked to acknowledge by %s, and did by %s", l.id, o.ack, out.Ack))
	}
	switch out.Ack {
	case node.AckLeader:
		k.world.coverage.add(ackedByLeader)
		k.leaderHas(l, o, out)
	case node.AckAll:
		k.world.coverage.add(ackedByAll)
		k.votersHave(l, o, out)
	case node.AckQuorum:
		if o.ack == node.AckAll {
			k.world.coverage.add(ackedWithoutAll)
		}
	}
}

// leaderHas checks that an entry that only the leader has acknowledged would survive a power cut on
// the leader, at the acknowledged position. Forwarded writes are exempt: their leader may since
// have lost its leadership and the entry.
func (k *laws) leaderHas(l *host, o *operation, out node.Proposed) {
	if k.told == nil {
		k.told = acknowledgements{}
	}
	k.told[o.sum] = out
	if i := k.indexOf[logAt][o.sum]; i > 0 {
		k.checkAckedPosition(l, i, o.sum)
	}
	if o.forwarded || l.lost || l.excused {
		return
	}
	end := out.Position + raft.Position(out.Length)
	if !l.inLedger(logAt, func(epoch uint32) bool {
		raw, ok := l.durableBytes(k.segment(logAt, epoch, out.Position),
			localPage+int64(out.Position%worldSegment), int64(end-out.Position))
		if !ok {
			return false
		}
		rec, _, err := ledger.DecodeRecord(raw)
		return err == nil && rec.ID == raft.EntryID{Index: out.Index, Term: out.Term} &&
			ledger.BodyChecksum(rec.Body) == o.sum
	}) {
		k.world.violate(fmt.Errorf(
			"law 5: %s acknowledges %d(t%d) of the log by itself, and a power cut would not leave it there",
			l.id, out.Index, out.Term))
	}
}

// checkAckedPosition checks that an entry that the leader alone had acknowledged was committed where
// the client was told.
func (k *laws) checkAckedPosition(l *host, at raft.Index, sum uint64) {
	out, known := k.told[sum]
	if e := &k.committed[logAt][at-1]; known && (out.Index != at || out.Term != e.term || out.Position != e.position) {
		k.world.violate(fmt.Errorf(
			"law 2: a client was told that its entry is %d(t%d) at %d, and %s has it as %d(t%d) at %d",
			out.Index, out.Term, out.Position, l.id, at, e.term, e.position))
	}
}

// votersHave checks that every voter of the active configuration would still have an entry after a
// power cut now. Forwarded writes are exempt: the configuration may have changed since their leader
// answered.
func (k *laws) votersHave(l *host, o *operation, out node.Proposed) {
	if o.forwarded || l.lost || l.excused || out.Index > raft.Index(len(k.committed[logAt])) {
		return // checkAcknowledgement reports any violation in these cases
	}
	c := l.groups[logAt].Members()
	for _, m := range c.Configuration.Members {
		if x := k.world.hosts[k.world.number(m.ID)]; (m.Voter || m.WasVoter) &&
			x.id == m.ID && !x.holds(logAt, out.Index) {
			k.world.violate(fmt.Errorf("law 5: %s acknowledges entry %d of the log by all voters of %v, "+
				"and a power cut would leave %s without it", l.id, out.Index, c, x.id))
		}
	}
}

// lostAcknowledged counts the runs that lost an entry which only a leader had acknowledged.
func (k *laws) lostAcknowledged() {
	for sum := range k.told {
		if k.indexOf[logAt][sum] == 0 {
			k.world.coverage.add(lostAfterLeader)
			return
		}
	}
}
