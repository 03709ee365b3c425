package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/harness/sim/check"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// missingLease is never granted, so a transaction that puts a key with it is refused.
const missingLease model.LeaseID = 404

// onStreams draws an operation on streams.
func (c *client) onStreams() operation {
	if c.random.IntN(5) < 2 {
		return c.readStream()
	}
	return c.writeStreams(c.streamTxn(), c.owner.lease != 0)
}

func (c *client) streamTxn() model.Txn {
	plan := &c.world.Plan.Streams
	switch n := c.random.IntN(100); {
	case plan.Retention && (n < 3 || (n < 50 && c.world.streams.retention == model.Retention{})):
		return c.setRetention()
	case plan.Deletes && n >= 96:
		return c.deleteStream()
	case plan.Sparse && n >= 94 && n < 96:
		return c.trimStream()
	}
	return c.appendTxn(0)
}

// appendBurst asks the store's leader for many transactions at once. It returns the leader, or nil.
func (w *World) appendBurst(many int) *host {
	l := w.highestTermLeader(kvAt)
	if l == nil || w.streams == nil {
		return nil
	}
	for author := w.clients[0]; many > 0; many-- {
		d := &ownRequest{world: w, group: kvAt, op: author.writeStreams(author.streamTxn(), false)}
		if d.submit(l) {
			l.ownRequests = append(l.ownRequests, d)
		}
	}
	return l
}

// staysDeleted is how long clients avoid a deleted stream, so that restarts and snapshots find it
// missing. They never avoid the first stream.
const staysDeleted = 4 * time.Second

func (c *client) stream() *modelStream {
	streams := c.world.streams.streams
	x := streams[c.random.IntN(len(streams))]
	if x.now.Generation == 0 && x.deleted > 0 && c.world.Now() < x.deleted+staysDeleted {
		return streams[0]
	}
	return x
}

// writeStreams sends a transaction, in the client's session or without. The history sees only the
// revision that the client is told; the model records the transaction when it is executed.
func (c *client) writeStreams(txn model.Txn, session bool) operation {
	c.serial++ // A comparison that always holds makes the entry unique.
	txn.Compares = append(txn.Compares, model.Version(fmt.Appendf(nil, "c%d-%d", c.number, c.serial)).Equals(0))
	if c.world.Plan.Streams.Sparse {
		txn.Compares = append(txn.Compares, model.Version(make([]byte, sparsePadding)).Equals(0))
	}
	write := &streamWrite{txn: txn, session: session}
	op := operation{body: kvmachine.AppendTxn(nil, txn)}
	if write.session {
		op = c.once(txn, nil)
		op.refused = func(err error) {
			if errors.Is(err, model.ErrSessionEnded) {
				c.ended()
			}
		}
	}
	op.request, op.stream = nothing, write
	entry := op.stampedBody(nil) // The model finds a write by its entry, which includes the session.
	op.answer = func(out node.Proposed) check.Result {
		if write.result == nil {
			c.world.violate(fmt.Errorf("streams: entry %d is acknowledged, and was not executed", out.Index))
		}
		if l := c.world.highestTermLeader(kvAt); session && l != nil && c.random.IntN(4) == 0 {
			// As if an attempt arrived late.
			_, _ = l.groups[kvAt].Append(context.Background(), replica.AppendOptions{Async: true}, entry)
		}
		return check.Deleted{DeleteResult: model.DeleteResult{Revision: model.Revision(out.Result.Value)}}
	}
	c.world.streams.expect(entry, write)
	return op
}

// notExecuted notes that the client was told that the transaction has failed.
func (w *World) notExecuted(write *streamWrite) {
	write.failed = true
	if write.result != nil {
		w.violate(fmt.Errorf("streams: a client is told that the transaction of revision %d has failed",
			write.result.Revision))
	}
}

// appendTxn draws a transaction whose branches put keys and append. The comparisons use the model's
// present state, so they hold unless another client is faster.
func (c *client) appendTxn(depth int) model.Txn {
	r, x := c.random, c.stream()
	var txn model.Txn
	switch r.IntN(8) {
	case 0, 1:
		txn = model.If(model.NextOffset(x.name).Equals(x.now.Next))
	case 2:
		txn = model.If(model.NextOffset(x.name).Greater(x.now.Next + r.Uint64N(2) - min(x.now.Next, 1)))
	case 3:
		txn = model.If(model.StreamGeneration(x.name).NotEquals(x.now.Generation * r.Uint64N(2)))
	case 4:
		key := []byte("msg/none")
		if n := len(x.now.messages); n > 0 && r.IntN(2) == 0 && x.now.messages[n-1].Key != nil {
			key = x.now.messages[n-1].Key
		}
		txn = model.If(model.Version(key).Equals(1))
	default:
		return model.Do(c.appendBranch(depth)...)
	}
	txn = txn.Then(c.appendBranch(depth)...)
	if r.IntN(2) == 0 {
		txn = txn.Else(c.appendBranch(depth)...)
	}
	return txn
}

// appendBranch draws appends. Most branches also put a new key, which is the key of their messages.
func (c *client) appendBranch(depth int) (ops []model.Op) {
	r := c.random
	var key []byte
	if r.IntN(4) > 0 {
		c.serial++
		key = fmt.Appendf(nil, "msg/%d-%d", c.number, c.serial)
		ops = append(ops, model.Put(key, key))
	}
	for range 1 + r.IntN(3)*r.IntN(2) {
		m := model.Message{Key: key, Body: c.value()}
		if c.world.Plan.Streams.Sparse {
			m.Body = m.Body[:min(len(m.Body), sparseBody)]
		}
		if r.IntN(16) == 0 {
			m.Body = nil
		}
		for i := range r.IntN(3) * r.IntN(2) {
			m.Headers = append(m.Headers, model.Header{Name: "h", Value: string(bytes.Repeat([]byte{'v'}, i))})
		}
		x := c.stream()
		if plan := &c.world.Plan.Streams; plan.Delays && x == c.world.streams.streams[plan.Count-1] && r.IntN(5) == 0 {
			m.Headers = append(m.Headers, delayHeader)
		}
		ops = append(ops, model.AppendMessage(x.name, m))
	}
	if depth < 2 && r.IntN(5) == 0 {
		ops = append(ops, model.Nested(c.appendTxn(depth+1)))
	}
	if r.IntN(20) == 0 {
		c.serial++
		never := fmt.Appendf(nil, "never/%d", c.serial)
		ops = append(ops, model.PutWith(never, nil, model.PutOptions{Lease: missingLease}))
	}
	r.Shuffle(len(ops), func(i, j int) { ops[i], ops[j] = ops[j], ops[i] })
	if depth == 0 && r.IntN(4) == 0 { // for the clients that read and watch the shared keys
		ops = append(ops, model.Put(c.key(), c.paddedValue(0)))
	}
	return ops
}

// setRetention draws limits that a run reaches. The first ones are for all streams.
func (c *client) setRetention() model.Txn {
	r := c.random
	var keep model.Retention
	kind := max(1, r.IntN(4))
	if kind&1 != 0 {
		keep.KeepBytes = 1000 << r.IntN(7)
	}
	if kind&2 != 0 {
		keep.KeepFor = between(r, 300*time.Millisecond, 3*time.Second)
	}
	if s := c.world.streams; s.retention == (model.Retention{}) {
		txn := model.Do(model.SetDefaultRetention(keep))
		for _, x := range s.streams {
			if x.now.Generation != 0 {
				txn.Success = append(txn.Success, model.SetRetention(x.name, keep))
			}
		}
		return txn
	}
	if r.IntN(8) == 0 {
		keep = model.Retention{}
	}
	return model.Do(model.SetRetention(c.stream().name, keep))
}

// deleteStream deletes a stream, and sometimes appends to it in the same transaction.
func (c *client) deleteStream() model.Txn {
	name := c.stream().name
	ops := []model.Op{model.DeleteStream(name)}
	if c.random.IntN(4) == 0 {
		ops = append([]model.Op{model.Append(name, c.value())}, ops...)
	}
	if c.random.IntN(2) == 0 {
		ops = append(ops, model.Append(name, c.value()))
	}
	return model.Do(ops...)
}

// readStream reads a page of a stream together with a key, by which the history checks the read's
// level.
func (c *client) readStream() operation {
	r, x := c.random, c.stream()
	now := &x.now
	opts := model.StreamReadOptions{Offset: now.First + r.Uint64N(now.Next-now.First+2), Limit: 1 + r.IntN(20)}
	switch r.IntN(8) {
	case 0:
		opts.Offset, opts.SkipRemoved = r.Uint64N(now.First+1), r.IntN(2) == 0
	case 1:
		opts.Generation = x.past[r.IntN(len(x.past))].Generation
	case 2:
		opts.MaxBytes = 1 + r.IntN(4000)
	case 3, 4, 5:
		if now.Next > 0 {
			opts.Time = now.messages[min(opts.Offset, now.Next-1)].Time.Add(time.Duration(r.IntN(3) - 1))
			opts.Offset = r.Uint64N(now.Next) * r.Uint64N(2)
		}
	}
	op := c.lookup(c.key(), c.level(), model.Latest)
	get := op.read
	op.read = func(l *host) reply {
		if _, err := l.checkRead(x, opts); err != nil {
			c.world.violate(err)
		}
		return get(l)
	}
	return op
}
