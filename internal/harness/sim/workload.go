package sim

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc/retry"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/harness/sim/check"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// operation is one operation of a client, from when it is drawn until it ends.
type operation struct {
	id      check.OpID
	group   int
	request check.Request
	rules   retry.Request
	// session is stamped on body when the write is submitted. It is zero for a write without a session.
	session session.Write
	// body is the entry of a write, nil for a read. sum is its checksum once it was submitted, and
	// answer converts its receipt to a result.
	body   []byte
	sum    uint64
	answer func(out node.Proposed) check.Result
	// ack is how an append is to be acknowledged.
	ack node.Ack
	// userRequest is the request of a user. Without a verb the caller is the embedding program,
	// which may do anything. edits are changes of the access state.
	userRequest
	edits []edit
	// anywhere lets any node serve the operation, and forward a write to the leader. forwarded is
	// set if the node did so.
	anywhere, forwarded bool
	// level is the consistency level of a read of the store. entry is the index that a read of the
	// log asks for; only the leader can confirm that it does not exist.
	level model.ReadLevel
	entry raft.Index
	// refused, if set, is called when the store refuses the operation.
	refused func(err error)
	// stream is what the model of streams knows of the operation, if that changes streams.
	stream *streamWrite
	// read is what a read does once the node may serve it.
	read func(l *host) reply
}

// drawOperation draws an operation.
func (c *client) drawOperation() operation {
	n := c.random.IntN(100)
	op := operation{}
	if c.world.streams != nil && c.random.IntN(5) < 3 {
		op = c.onStreams()
	} else {
		op = c.drawWithoutStreams(n)
	}
	op.rules.Group = groupName(op.group)
	if c.world.Plan.Acks && op.group == logAt && op.body != nil {
		op.ack = c.drawAck()
		if l := c.world.hosts[c.random.IntN(len(c.world.hosts))]; l.up() && l.paused <= c.world.Now() {
			c.batch(l)
		}
	}
	if op.body == nil {
		op.rules.Repeatable = true
	} else {
		op.rules.Writes = true
		op.anywhere = c.nearby && c.random.IntN(2) == 0
		op.rules.AnyReplica, op.rules.PreferNearest = op.anywhere, op.anywhere
	}
	return op
}

func (c *client) drawWithoutStreams(n int) (op operation) {
	switch {
	case c.drawsSinglePut():
		op = c.singlePut()
	case c.world.Plan.Leases && n < storeShare:
		op = c.drawWithLeases()
	default:
		op = c.draw(n)
	}
	if c.world.Plan.Counts && c.random.IntN(6) == 0 {
		op = c.counting()
	}
	if c.world.Plan.Keeps && c.random.IntN(5) == 0 {
		op = c.keeping()
	}
	if c.world.Plan.Oversized && c.random.IntN(20) == 0 {
		op = c.oversized()
	}
	if c.world.Plan.Users {
		op = c.asUser(op)
	}
	return op
}

// storeShare is the percentage of operations that go to the store.
const storeShare = 74

func (c *client) draw(n int) operation {
	switch {
	case n < 23:
		return c.put()
	case n < 45:
		return c.get()
	case n < 52:
		return c.swap()
	case n < 57:
		return c.remove()
	case n < 62:
		return c.txn()
	case n < 70:
		return c.scanPrefix("key-")
	case n < 73:
		return c.readTxn()
	case n < storeShare:
		return c.compact()
	case n < 88:
		return c.append()
	case n < 93:
		return c.logGet()
	}
	return c.tail()
}

// drawWithLeases draws an operation of the store in a plan with leases. A third of them read what
// the leases hold, bind the shared keys to a lease, or are those of other plans.
func (c *client) drawWithLeases() operation {
	switch n := c.random.IntN(18); {
	case n < 3:
		return c.draw(c.random.IntN(storeShare))
	case n < 5:
		return c.scanPrefix("l") // the lock and the leases' own keys
	case n < 6 && c.owner.lease != 0:
		txn := model.Do(model.PutWith(c.key(), c.value(), model.PutOptions{Lease: c.owner.lease}))
		return c.leaseOperation(kvmachine.AppendTxn(nil, txn), false, func(node.Proposed) {}).asksTxn(txn)
	}
	return c.drawLeaseOperation()
}

func (c *client) key() []byte { return fmt.Appendf(nil, "key-%d", c.random.IntN(c.world.Plan.Keys)) }

// value returns a unique value: a few bytes, or so many that segments fill.
func (c *client) value() []byte {
	size := c.random.IntN(100)
	switch n := c.random.IntN(12); {
	case n == 0 || (c.world.Plan.Large && n < 6):
		size = c.random.IntN(10_000)
	case n < 3:
		size = c.random.IntN(2_000)
	}
	return c.paddedValue(size)
}

// paddedValue returns a unique value that ends with size bytes of padding.
func (c *client) paddedValue(size int) []byte {
	c.serial++
	return append(fmt.Appendf(nil, "c%d-%d-", c.number, c.serial), bytes.Repeat([]byte{'.'}, size)...)
}

func (c *client) put() operation { return putOf(c.key(), c.value()) }

func putOf(key, value []byte) operation {
	return operation{request: check.Put{Key: key, Value: value}, body: kvmachine.AppendPut(nil, key, value),
		answer: func(out node.Proposed) check.Result {
			return check.Revised{Revision: model.Revision(out.Result.Value)}
		}}
}

func (c *client) remove() operation {
	op, body := model.Op{}, []byte(nil)
	if key := c.key(); c.random.IntN(4) > 0 {
		op, body = model.Delete(key), kvmachine.AppendDelete(nil, key)
	} else {
		to := []byte("key-9")
		op, body = model.DeleteRange(key, to), kvmachine.AppendSingle(nil, model.DeleteRange(key, to))
	}
	return operation{request: check.Delete{Op: op}, body: body, answer: func(out node.Proposed) check.Result {
		deleted, _ := out.Result.Data.(kvmachine.Deleted)
		return check.Deleted{DeleteResult: model.DeleteResult{
			Revision: model.Revision(out.Result.Value), Deleted: uint64(deleted),
		}}
	}}
}

func (c *client) swap() operation {
	key, value := c.key(), c.value()
	expected := model.Revision(0)
	if c.random.IntN(5) > 0 {
		expected = model.Revision(c.seen.revisions[string(key)])
	}
	txn := model.If(model.ModRevision(key).Equals(expected)).Then(model.Put(key, value)).Else(model.Get(key))
	return operation{
		request: check.Swap{Key: key, Expected: expected, Value: value},
		body:    kvmachine.AppendTxn(nil, txn),
		answer: func(out node.Proposed) check.Result {
			r := out.Result.Data.(*model.TxnResult)
			s := model.SwapResult{Swapped: r.Succeeded, Revision: r.Revision}
			if !r.Succeeded {
				s.Found, s.Current = r.Results[0].Found, r.Results[0].Item
			}
			return check.Swapped{SwapResult: s}
		},
	}
}

func (c *client) txn() operation {
	a, b := c.key(), c.key()
	if bytes.Equal(a, b) {
		b = []byte("key-other")
	}
	txn := model.If(model.ModRevision(a).NotEquals(model.Revision(c.seen.revisions[string(b)])),
		model.Version(b).Less(uint64(1+c.random.IntN(4)))).
		Then(model.Put(a, c.value()), model.Delete(b), model.Get(a)).
		Else(model.Put(b, c.value()), model.Range(model.RangeOptions{Prefix: []byte("key-")}))
	if c.world.Plan.Nested && c.random.IntN(2) == 0 {
		txn = c.nested(txn, a, b)
	}
	return operation{
		request: check.Txn{Txn: txn},
		body:    kvmachine.AppendTxn(nil, txn),
		answer: func(out node.Proposed) check.Result {
			if txn.Success[len(txn.Success)-1].Kind == model.OpRange {
				c.world.coverage.add(transactionNested)
			}
			return check.TxnDone{TxnResult: *out.Result.Data.(*model.TxnResult)}
		},
	}
}

// nested wraps a transaction that writes a and b in another one, which also writes or deletes one
// more key. The inner comparisons still see the state before that write.
func (c *client) nested(txn model.Txn, a, b []byte) model.Txn {
	other := []byte("nested")
	inner := model.If(model.Version(other).NotEquals(uint64(c.random.IntN(4))),
		model.ModRevision([]byte("key-")).Greater(model.Revision(c.random.Uint64N(c.seen.revision+1)/2)).ForPrefix()).
		Then(model.Nested(txn)).
		Else(model.Get(a), model.Delete(b), model.Nested(model.If(model.KeyLease(b).Equals(0)).Then(model.Get(b))))
	if c.random.IntN(4) == 0 {
		return model.Do(model.Delete(other), model.Nested(inner))
	}
	return model.Do(model.Put(other, c.value()), model.Nested(inner),
		model.Range(model.RangeOptions{Prefix: []byte("n")}))
}

// oversized is a transaction that is refused in any state, as its gets would return more than they
// may. No replica may carry out its put.
func (c *client) oversized() operation {
	c.serial++
	key, value := []byte("big"), fmt.Appendf(bytes.Repeat([]byte{'.'}, 8000), "c%d-%d", c.number, c.serial)
	txn := model.Do(model.Put(key, value)).
		Then(slices.Repeat([]model.Op{model.Get(key)}, kvlimit.MaxTxnReadBytes/len(value)+1)...)
	return operation{request: check.Txn{Txn: txn}, body: kvmachine.AppendTxn(nil, txn)}
}

// unique reports whether no other operation writes the same entry.
func (o *operation) unique() bool {
	switch o.request.(type) {
	case check.Put, check.Swap, check.Append:
		return o.session.ID == 0 // A session repeats its writes.
	}
	return false
}

// serveError converts a machine's error. If the machine was closed because a snapshot replaced it,
// the client retries.
func serveError(err error) error {
	if errors.Is(err, statemachine.ErrClosed) {
		return node.ErrClosed
	}
	return err
}

// compact makes old revisions unreadable. It may be done twice.
func (c *client) compact() operation {
	revision := model.Revision(1 + c.random.Uint64N(c.seen.revision+1))
	c.world.laws.compactions[revision]++
	return operation{
		request: check.Compact{Revision: revision},
		rules:   retry.Request{Repeatable: true},
		body:    kvmachine.AppendCompact(nil, revision),
		answer: func(out node.Proposed) check.Result {
			if refused, ok := out.Result.Data.(*model.RevisionError); ok {
				return check.RevisionRefused{RevisionError: *refused}
			}
			return check.Done{}
		},
	}
}

func (c *client) append() operation {
	body := c.value()
	if c.world.Plan.Disk > 0 { // the log has to fill the disk, not the store
		body = append(body, bytes.Repeat([]byte{'.'}, 5000)...)
	}
	return appendOf(body)
}

func appendOf(body []byte) operation {
	return operation{
		group:   logAt,
		request: check.Append{Body: body},
		body:    body,
		answer: func(out node.Proposed) check.Result {
			return check.Appended{Index: uint64(out.Index), Position: uint64(out.Position)}
		},
	}
}

// logGet reads an entry from any replica that has it. Only the leader can confirm that an entry
// does not exist, after a read round.
func (c *client) logGet() operation {
	return c.entry(raft.Index(1 + c.random.Uint64N(uint64(c.seen.index)+3)))
}

// entry reads an entry of the log. The leader decides whether it exists.
func (c *client) entry(index raft.Index) operation {
	return operation{
		group:   logAt,
		request: check.LogGet{Index: uint64(index)},
		entry:   index,
		read: func(l *host) reply {
			rec, err := l.groups[logAt].Record(index)
			var compacted *ledger.CompactedError
			switch {
			case errors.Is(err, node.ErrNotCommitted):
				return reply{result: check.NoEntry{}}
			case errors.As(err, &compacted):
				return reply{result: check.LogCompacted{First: uint64(compacted.FirstIndex)}}
			case err != nil:
				return reply{err: err}
			}
			l.world.laws.checkReadCommitted(l, logAt, rec.ID)
			return reply{result: check.Entries{Entries: []check.Entry{entryOf(&rec)}}}
		},
	}
}

// tail reads what a replica has from an index on.
func (c *client) tail() operation {
	from := raft.Index(1 + c.random.Uint64N(uint64(c.seen.index)+1))
	rules := retry.Request{AnyReplica: true, PreferNearest: c.nearby}
	return operation{
		group:   logAt,
		request: check.Tail{From: uint64(from), Level: check.Local, Limited: true},
		rules:   rules,
		read: func(l *host) reply {
			g := l.groups[logAt]
			reader := g.Ledger().Reader(from)
			defer reader.Close()
			records, err := reader.Batch(g.Applied(), 16<<10, nil)
			var compacted *ledger.CompactedError
			switch {
			case errors.As(err, &compacted):
				return reply{result: check.LogCompacted{First: uint64(compacted.FirstIndex)}}
			case err != nil && !errors.Is(err, io.EOF):
				return reply{err: err}
			}
			entries := make([]check.Entry, len(records))
			for i := range records {
				entries[i] = entryOf(&records[i])
			}
			return reply{result: check.Entries{Entries: entries}}
		},
	}
}

func entryOf(r *ledger.Record) check.Entry {
	return check.Entry{
		Index:    uint64(r.ID.Index),
		Term:     uint64(r.ID.Term),
		Position: uint64(r.Position),
		Data:     r.Kind == raft.KindData,
		Body:     bytes.Clone(r.Body),
	}
}

// learn records a result, from which later operations are built.
func (c *client) learn(result check.Result) {
	m := &c.seen
	newest := func(revision model.Revision, applied model.Index) {
		m.revision, m.applied = max(m.revision, uint64(revision)), max(m.applied, uint64(applied))
	}
	switch r := result.(type) {
	case check.Got:
		m.revisions[string(c.op.request.(check.Get).Key)] = uint64(r.Item.ModRevision)
		newest(r.Revision, r.Applied)
	case check.Ranged:
		newest(r.Revision, r.Applied)
	case check.Revised:
		if put, ok := c.op.request.(check.Put); ok {
			m.revisions[string(put.Key)] = uint64(r.Revision)
		}
		newest(r.Revision, 0)
	case check.Swapped:
		m.revisions[string(c.op.request.(check.Swap).Key)] = uint64(r.Current.ModRevision)
		newest(r.Revision, 0)
	case check.Appended:
		m.index = max(m.index, raft.Index(r.Index))
	case check.LogCompacted:
		m.index = max(m.index, raft.Index(r.First))
	}
}

// traceOutcome adds the outcome of an operation to the trace.
func (c *client) traceOutcome(result check.Result, outcome string) {
	w := c.world
	w.trace.event(uint64(w.Now()), 3<<32|uint64(c.number)<<8|uint64(len(outcome)))
	if !w.trace.record {
		return
	}
	if result != nil {
		outcome = fmt.Sprintf("%T", result)
	}
	w.show(traceEntry{
		what: clientDid,
		lane: c.number,
		text: fmt.Sprintf("%T at n%d after %v: %s", c.op.request, c.target.number+1, w.Now()-c.began, outcome),
	})
}
