package kvmachine

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/google/btree"

	"github.com/ledgerkv/ledgerkv/internal/store/streamindex"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// orderedSet is a *btree.BTreeG. If Machine's fields named that type, the compiler would instantiate it
// again in every package that uses kv.
type orderedSet[T any] interface {
	Get(T) (T, bool)
	Min() (T, bool)
	ReplaceOrInsert(T) (T, bool)
	Delete(T) (T, bool)
	Ascend(btree.ItemIteratorG[T])
	AscendGreaterOrEqual(T, btree.ItemIteratorG[T])
}

// committedStreams is the state of the streams as of the engine's last commit, for any goroutine. mu is
// never held across a call that can wait for the disk.
type committedStreams struct {
	mu       sync.RWMutex
	revision statemachine.Revision
	applied  statemachine.Index
	byName   orderedSet[namedStream]
	// named has the same streams as byName, and is faster for the thousands of cursors of a wait.
	named  map[string]*stream
	totals StreamSummary
	// consumable has the streams that a streamSweeper visits.
	consumable orderedSet[namedStream]
	// byHeldFrom orders streams by stream.heldFrom.
	byHeldFrom ranking
	// first and rows are those of the journal. expiry is the lowest rank of byExpiry.
	first         uint64
	rows          []journalRow
	clock, expiry uint64
	// moves rises whenever a move replaces the tree of a stream.
	moves uint64
	// waiters has the callers that wait for a stream, by its name, or for nextIndex or nextCommit.
	waiters map[string]*streamWaiters
	// cursors is nil until the first call of AwaitCursors. Only those calls add and remove elements.
	cursors waitingCursors
	// stopped is why the machine publishes nothing more.
	stopped error
}

// These keys of committedStreams.waiters are not valid names of streams.
const nextIndex, nextCommit = "\x00index", "\x00commit"

type namedStream struct {
	name   string
	stream *stream
}

type streamWaiters struct {
	woken chan struct{}
	count int
}

// StreamSummary describes all streams of a machine.
type StreamSummary struct {
	// Streams is their number. Messages and Bytes count what they retain.
	Streams, Messages, Bytes uint64
	// Pending is the number of rows that are not indexed yet.
	Pending uint64
	// FirstRetained is the first log entry that the streams need, 0 for none.
	FirstRetained model.Index
	// Default is the retention of new streams.
	Default model.Retention
}

// StreamView is a stream as of one commit. Its slices are shared and must not be modified.
type StreamView struct {
	// Info has only the name if the stream does not exist.
	Info model.StreamInfo
	// Index also covers messages below Info.First, which the log may no longer have.
	Index    streamindex.Stream
	Revision model.Revision
	Applied  model.Index
	// Moves counts how often the messages were moved in the log.
	Moves uint64

	copies  streamindex.Tree
	delayed delayedRange
	// held: a delayed message keeps the stream beyond its limits.
	held bool
	// entry is the first one that the indexed messages need, or 0.
	entry model.Index
}

func (c *committedStreams) init() {
	c.waiters = map[string]*streamWaiters{}
	less := func(a, b namedStream) bool { return a.name < b.name }
	c.byName = btree.NewG(32, less)
	c.named = map[string]*stream{}
	c.consumable = btree.NewG(32, less)
	c.byHeldFrom = newRanking()
}

// publish shows readers the state that the engine has just committed.
func (t *streamTable) publish(revision statemachine.Revision, applied statemachine.Index) {
	c := &t.committed
	c.mu.Lock()
	for _, v := range t.changed {
		t.recount(v)
		before := v.committed.info
		wasConsumable := v.consumable()
		v.changed, v.committed.info, v.committed.index = false, v.info(), v.index
		v.committed.index.Pending = slices.Clip(v.index.Pending)
		v.committed.copies = v.copies
		v.committed.delayed = v.delayed
		heldFrom := v.heldFrom()
		c.byHeldFrom.move(v, v.committed.heldFrom, heldFrom)
		v.committed.heldFrom = heldFrom
		c.moves += v.moves - v.committed.moves
		v.committed.moves = v.moves
		v.committed.entry = statemachine.Index(v.entry)
		if v.deleted { // A later generation comes later in the list.
			v.committed.info = model.StreamInfo{}
			c.byName.Delete(namedStream{name: v.name})
			delete(c.named, v.name)
		} else if before.Generation == 0 {
			c.byName.ReplaceOrInsert(namedStream{v.name, v})
			c.named[v.name] = v
		}
		if is := v.consumable(); is && !wasConsumable {
			c.consumable.ReplaceOrInsert(namedStream{v.name, v})
		} else if !is && wasConsumable {
			c.consumable.Delete(namedStream{name: v.name})
		}
		if now := &v.committed.info; now.Generation != before.Generation || now.Next != before.Next {
			c.wake(v.name)
			c.cursors.update(v.name, now)
		}
	}
	if c.first != t.journal.first {
		c.wake(nextIndex)
	}
	c.wake(nextCommit)
	c.revision, c.applied, c.first, c.rows, c.clock = revision, applied, t.journal.first, t.journal.rows, t.clock
	c.expiry, _ = t.byExpiry.first()
	c.totals = StreamSummary{Streams: uint64(len(t.byName)), Messages: t.messages, Bytes: t.bytes,
		Pending: uint64(len(c.rows)), FirstRetained: t.firstRetained(), Default: t.retention}
	c.mu.Unlock()
	clear(t.changed)
	t.changed = t.changed[:0]
}

// wake ends the waits for a name. REQUIRES: mu.
func (c *committedStreams) wake(name string) {
	if w := c.waiters[name]; w != nil {
		close(w.woken)
		delete(c.waiters, name)
	}
}

// stop makes all reads and waits fail with err.
func (c *committedStreams) stop(err error) {
	c.mu.Lock()
	c.stopped = err
	c.cursors.wakeAll()
	for name := range c.waiters {
		c.wake(name)
	}
	c.mu.Unlock()
}

// readStreams calls read with the lock for reading. The streams are published just after the engine's
// commit. It waits for that, so that a caller that has seen a transaction's keys sees its messages.
func (m *Machine) readStreams(read func(*committedStreams)) error {
	c, revision := &m.streams.committed, m.engine.Revision()
	c.mu.RLock()
	if c.revision < revision {
		c.mu.RUnlock()
		if err := c.await(context.Background(), nextCommit, func() bool { return c.revision >= revision }); err != nil {
			return err
		}
		c.mu.RLock()
	}
	defer c.mu.RUnlock()
	if c.stopped == nil {
		read(c)
	}
	return c.stopped
}

// find returns a stream. REQUIRES: mu.
func (c *committedStreams) find(name string) StreamView {
	view := StreamView{Info: model.StreamInfo{Name: name}, Revision: c.revision, Applied: c.applied}
	if v := c.named[name]; v != nil {
		view.Info, view.Index = v.committed.info, v.committed.index
		view.Moves = v.committed.moves
		view.copies = v.committed.copies
		view.delayed = v.committed.delayed
		view.held = c.isHeld(v.committed.heldFrom)
		view.entry = v.committed.entry
	}
	return view
}

// Stream returns a stream as m has applied it. It fails only if m is closed or has failed. Safe from any
// goroutine.
func Stream(m *Machine, name string) (view StreamView, err error) {
	err = m.readStreams(func(c *committedStreams) { view = c.find(name) })
	return view, err
}

// Streams returns up to limit streams in order, whose names have a prefix and are greater than after.
// more reports whether there are others. Otherwise it is like Stream.
func Streams(m *Machine, prefix, after string, limit int) (list []model.StreamInfo, more bool, err error) {
	err = m.readStreams(func(c *committedStreams) {
		c.byName.AscendGreaterOrEqual(namedStream{name: max(prefix, after+"\x00")}, func(s namedStream) bool {
			if !strings.HasPrefix(s.name, prefix) {
				return false
			}
			if more = len(list) >= limit; !more {
				list = append(list, s.stream.committed.info)
			}
			return !more
		})
	})
	return list, more, err
}

// StreamTotals describes the streams as m has applied them. Safe from any goroutine.
func StreamTotals(m *Machine) StreamSummary {
	c := &m.streams.committed
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.totals
}

// AwaitStream blocks until the stream seen.Name has another generation or next offset than seen. It
// fails with ctx's error, or as Stream does.
func AwaitStream(ctx context.Context, m *Machine, seen model.StreamInfo) error {
	c := &m.streams.committed
	return c.await(ctx, seen.Name, func() bool {
		now := c.find(seen.Name).Info
		return now.Generation != seen.Generation || now.Next != seen.Next
	})
}

// await blocks until done, which is called with the lock whenever name is woken, returns true.
func (c *committedStreams) await(ctx context.Context, name string, done func() bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.stopped == nil && !done() {
		if err := ctx.Err(); err != nil {
			return err
		}
		w := c.waiters[name]
		if w == nil {
			w = &streamWaiters{woken: make(chan struct{})}
			c.waiters[name] = w
		}
		w.count++
		c.mu.Unlock()
		select {
		case <-w.woken:
		case <-ctx.Done():
		}
		c.mu.Lock()
		if w.count--; w.count == 0 && c.waiters[name] == w {
			delete(c.waiters, name)
		}
	}
	return c.stopped
}

// comparedStreams appends the names of the streams that a transaction compares.
func comparedStreams(names []string, t *model.Txn) []string {
	for i := range t.Compares {
		if t.Compares[i].Target.OnStreams() {
			names = append(names, string(t.Compares[i].Key))
		}
	}
	for _, ops := range [...][]model.Op{t.Success, t.Failure} {
		for i := range ops {
			if ops[i].Kind == model.OpTxn {
				names = comparedStreams(names, ops[i].Txn)
			}
		}
	}
	return names
}

// openView sets the reader's view, and the streams that t compares as of the view's revision.
func (r *txnReader) openView(t *model.Txn) (err error) {
	m, names := r.machine, comparedStreams(nil, t)
	if len(names) == 0 {
		if r.view, err = m.view(model.Latest); err == nil {
			m.open.RUnlock()
			r.applied = r.view.Applied()
		}
		return err
	}
	r.streams = make(map[string]model.StreamInfo, len(names))
	for {
		var revision model.Revision
		if err := m.readStreams(func(c *committedStreams) {
			revision, r.applied = c.revision, c.applied
			for _, name := range names {
				r.streams[name] = c.find(name).Info
			}
		}); err != nil {
			return err
		}
		if r.view, err = m.view(revision); errors.Is(err, model.ErrCompacted) {
			continue
		} else if err != nil {
			return err
		}
		m.open.RUnlock()
		if r.view.Revision() == revision { // Revision 0 selects the latest one.
			return nil
		}
		if err := r.view.Close(); err != nil {
			return err
		}
	}
}

// streamNumber implements state.
func (r *txnReader) streamNumber(c *model.Compare) uint64 {
	return comparedNumber(r.machine, c, r.streams[string(c.Key)])
}
