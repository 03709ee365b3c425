package kvmachine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/store/streamindex"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// sweepReads is the number of streams and consumers after which a step of a sweep ends.
const sweepReads = 1024

// streamSweeper finds consumed messages. It passes over the streams that may have some, until a pass
// has found none and the store has not changed since it began.
type streamSweeper struct {
	// clean is the revision at which the last such pass began. Any goroutine may read it.
	clean atomic.Uint64
	// after is the last stream of the previous step, or "" between two passes.
	after string
	// began is the revision at which this pass began, or 0 once it has found something.
	began model.Revision
	// held describes a stream of the last step that waits for workers beyond its limits, or is nil.
	held error
}

// Swept reports whether no stream has consumed messages to remove.
func (x *Indexer) Swept() bool { return x.sweeper.swept(Of(x.group)) }

// Sweep returns an entry that removes the consumed messages of the next streams, or nil. An error
// concerns one stream, and may come with an entry for others. It reads the engine and the log.
func (x *Indexer) Sweep() (entry []byte, err error) {
	entry, err = x.sweeper.step(Of(x.group), x.group.Ledger(), x.group.MaxBody())
	return entry, cmp.Or(err, x.sweeper.held)
}

func (w *streamSweeper) swept(m *Machine) bool {
	c := &m.streams.committed
	c.mu.RLock()
	defer c.mu.RUnlock()
	_, some := c.consumable.Min()
	return !some || uint64(c.revision) == w.clean.Load()
}

func (w *streamSweeper) step(m *Machine, log streamindex.Log, maxBody int) (entry []byte, failure error) {
	const maxTrimBytes = streamOpHeaderSize + kvlimit.MaxStreamNameBytes + 8 + locationSize
	if w.after == "" {
		w.began = m.Revision()
	}
	w.held = nil
	var trims []byte
	for reads := 0; reads < sweepReads && moveHeaderSize+len(trims)+maxTrimBytes <= maxBody; reads++ {
		view, err := nextConsumable(m, w.after)
		if err != nil {
			return nil, err
		}
		w.after = view.Info.Name
		if w.after == "" {
			w.clean.Store(uint64(w.began))
			break
		}
		offset, due, err := sweepTarget(m, &view, &reads)
		if err == nil && !due {
			if view.held && w.held == nil {
				w.held = errors.New(view.delayed.explainHold(w.after))
			}
			continue
		}
		w.began = 0
		var op model.Op
		if err == nil {
			op, err = LocateTrim(&view, log, offset)
		}
		if err != nil {
			failure = fmt.Errorf("stream %q: %w", w.after, err)
			continue
		}
		trims = appendStreamOp(trims, &op)
	}
	if trims != nil {
		entry = moveEntry(commandConsumed, trims)
	}
	return entry, failure
}

// sweepTarget reports whether a stream needs a trim, and to which offset. Even a trim that removes nothing
// releases delayed messages. The consumers that it reads are added to reads.
func sweepTarget(m *Machine, view *StreamView, reads *int) (offset uint64, due bool, err error) {
	var consumers int
	if view.Info.Retention.RemoveConsumed {
		offset, consumers, err = consumedOffset(m.firstItem, view.Info, allConsumers)
		*reads += consumers
	}
	due = offset > view.Info.First
	if err != nil || due || !view.delayed.holdsBack(view.Info.Retention) {
		return offset, due, err
	}
	passed, consumers, err := consumedOffset(m.firstItem, view.Info, onlyWorkers)
	*reads += consumers
	return 0, passed > view.delayed.from, err
}

// consumable reports whether the committed stream has messages that its consumers can release.
func (v *stream) consumable() bool {
	info := &v.committed.info
	return info.First < info.Next && (info.Retention.RemoveConsumed || v.committed.delayed.holdsBack(info.Retention))
}

// nextConsumable returns the first consumable stream after a name, or zero.
func nextConsumable(m *Machine, after string) (view StreamView, err error) {
	err = m.readStreams(func(c *committedStreams) {
		c.consumable.AscendGreaterOrEqual(namedStream{name: after + "\x00"}, func(s namedStream) bool {
			view = c.find(s.name)
			return false
		})
	})
	return view, err
}

func (m *Machine) firstItem(from, to []byte) (model.Item, error) {
	page, err := m.Range(context.Background(), model.RangeOptions{From: from, To: to, Limit: 1})
	if len(page.Items) == 0 {
		return model.Item{}, err
	}
	return page.Items[0], err
}
