package kvmachine

import (
	"bytes"
	"cmp"
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/store/watch"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// WithOwnKeys returns opts with copies of its slices.
func WithOwnKeys(opts model.WatchOptions) model.WatchOptions {
	opts.Prefix, opts.From, opts.To = bytes.Clone(opts.Prefix), bytes.Clone(opts.From), bytes.Clone(opts.To)
	return opts
}

// Watcher is a non-blocking watch, for callers that do their own waiting. Others call Store.Watch.
// It is not safe for concurrent use.
type Watcher struct {
	replica Replica
	wake    func()
	// opts.Revision is where to begin with the next machine.
	opts model.WatchOptions
	// at is the position in the changes of machine. It is nil before the first call of Next.
	at      *watch.Watcher
	machine *Machine
	// origin is that of machine.
	origin Origin
	// reportedRevision is the revision up to which the caller knows that it has all changes. begun is false
	// until the caller gets its first batch. report is true if it has asked for a progress report.
	reportedRevision model.Revision
	begun, report    bool
}

// Origin identifies the log from which a replica has its revisions. It changes when the node starts over.
type Origin struct{ log *ledger.Ledger }

// OriginOf returns the current origin of a replica.
func OriginOf(r Replica) Origin {
	if g, ok := r.(interface{ Ledger() *ledger.Ledger }); ok {
		return Origin{g.Ledger()}
	}
	return Origin{}
}

// Check fails with model.ErrCompacted if r has another origin by now. Its revisions may then stand for other
// changes, so a watch can't continue at next.
func (o Origin) Check(r Replica, next model.Revision) error {
	if OriginOf(r) == o {
		return nil
	}
	return &model.RevisionError{Asked: next, Bound: r.Current().Revision(), Err: model.ErrCompacted}
}

// NewWatcher begins a watch of a key-value group on this node. With Revision 0 it begins after the
// revision that is applied here, so call WaitForReadLevel first. Each time that Next has found nothing, wake
// is called once when there may be a batch. wake must not block, and may be called once more after
// Close. A replica that is behind does not call wake, so opts.FailIfBehind has no effect here: poll
// replica.Group.KeepingUp. REQUIRES: opts are valid, and the group was opened with a Factory.
func NewWatcher(group *replica.Group, opts model.WatchOptions, wake func()) *Watcher {
	return WatchReplica(Group{group}, WithOwnKeys(opts), wake)
}

// WatchReplica is NewWatcher for any Replica. It keeps the slices of opts.
func WatchReplica(r Replica, opts model.WatchOptions, wake func()) *Watcher {
	if opts.Revision == 0 {
		opts.Revision = r.Current().Revision() + 1
	}
	return &Watcher{replica: r, opts: opts, wake: wake, reportedRevision: opts.Revision - 1, report: opts.Progress}
}

// Report requests a progress report, if opts.Progress is set. Next then returns a batch without
// events if there are none and the store is at a newer revision. The first report needs no request.
func (w *Watcher) Report() { w.report = w.opts.Progress }

// Next returns the next batch, or false if there is none yet. It does not block. Errors are those
// of Store.Watch. Keys and values are shared and must not be modified.
func (w *Watcher) Next() (model.WatchBatch, bool, error) {
	for {
		batch, ok, err := w.next()
		switch {
		case errors.Is(err, statemachine.ErrClosed):
			if w.machine != nil && w.machine.wakeAtClose(w) {
				return model.WatchBatch{}, false, nil
			}
			serving := w.replica.Serving() // first, as it is nil again once the machine has been replaced
			if closed := w.machine; w.replica.Current() == closed {
				return model.WatchBatch{}, false, cmp.Or(serving, node.ErrClosed)
			}
			w.Close() // A snapshot has replaced the machine; the next one has what comes after the cursor.
			continue
		case errors.Is(err, statemachine.ErrFailed):
			err = w.replica.Fail(err)
		case err == nil && !ok && w.report:
			w.report, ok = false, batch.Revision > w.reportedRevision ||
				(batch.Revision == w.reportedRevision && !w.begun)
		}
		if ok {
			w.reportedRevision, w.begun = batch.Revision, true
		}
		return batch, ok, err
	}
}

// NextCharged is w.Next for a port. If hold has no memory for the batch, it is put back: short is set,
// and w does not call wake before it is asked again.
func NextCharged(w *Watcher, hold *budget.Hold) (batch model.WatchBatch, ok, short bool, err error) {
	told, begun := w.reportedRevision, w.begun
	if batch, ok, err = w.Next(); len(batch.Events) == 0 {
		return batch, ok, false, err
	}
	items, bytes := len(batch.Events), 0
	for i := range batch.Events {
		e := &batch.Events[i]
		bytes += len(e.Item.Key) + len(e.Item.Value)
		if e.Previous != nil {
			items, bytes = items+1, bytes+len(e.Previous.Key)+len(e.Previous.Value)
		}
	}
	hold.Indivisible()
	if hold.Charge(items, bytes) {
		return batch, ok, false, err
	}
	w.Close()
	w.opts.Revision, w.reportedRevision, w.begun = batch.Events[0].Item.ModRevision, told, begun
	return model.WatchBatch{}, false, true, nil
}

// next reads from the watcher's machine, or from the group's current one if it has none.
func (w *Watcher) next() (model.WatchBatch, bool, error) {
	if w.at == nil {
		if err := w.replica.Serving(); err != nil {
			return model.WatchBatch{}, false, err
		}
		if w.machine == nil || w.opts.Revision == 1 { // Nothing that the caller has seen can have been lost.
			w.origin = OriginOf(w.replica)
		}
		current := w.replica.Current()
		if err := w.origin.Check(w.replica, w.opts.Revision); err != nil {
			return model.WatchBatch{}, false, err
		}
		w.machine = current
		at, err := w.machine.Watch(w.opts, w.wake)
		if err != nil {
			return model.WatchBatch{}, false, err
		}
		w.at = at
		w.count(1)
	}
	return w.at.Next()
}

// Close ends the watch. A later call of Next resumes it at the same position.
func (w *Watcher) Close() {
	if w.at != nil {
		w.opts.Revision = w.at.Cursor()
		w.at.Close()
		w.at = nil
		w.count(-1)
	}
}

func (w *Watcher) count(more int64) {
	w.machine.tally.watches.Add(more)
	if consumerkeys.WatchesPause(&w.opts) {
		w.machine.tally.pauseWatches.Add(more)
	}
}

// HasPausedConsumers reports whether a consumer or a periodic job waits at a replica for the store's pause to end. It
// does not block.
func HasPausedConsumers(m *Machine) bool { return m.tally.pauseWatches.Load() > 0 }
