package kv

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/watch"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// progressInterval is how often a watch looks whether its replica still serves, and says how far it
// is if that was asked for.
const progressInterval = time.Second

// Watch gives the changes of keys as they come, from this replica, whether it leads or not:
//
//	for batch, err := range store.Watch(ctx, kv.WatchOptions{Prefix: []byte("topics/")}) { … }
//
// All changes of a revision come together, revisions in order, none twice and none left out. It
// blocks first, unless opts name a revision, until every write that has completed is behind it:
// what is written after Watch has returned comes, whenever the loop begins. An error is the last
// element: ctx's, *InvalidError, ErrStateLost, ErrClosed, *FailedError, or ErrCompacted
// (*RevisionError) where the history is gone that a slow reader, or opts.Revision, would need. How
// much history there is says Options.KeepHistory. Slices belong to the caller.
//
// While this replica is cut off or can't apply entries, the watch is silent. With opts.FailIfBehind
// it ends with ErrBehind instead.
func (s *Store) Watch(ctx context.Context, opts WatchOptions) iter.Seq2[WatchBatch, error] {
	opts = withOwnKeys(opts)
	run := func(do func(context.Context) error) error {
		if opts.FailIfBehind {
			return s.WhileKeepingUp(ctx, do)
		}
		return do(ctx)
	}
	err := opts.Validate()
	if err == nil && opts.Revision == 0 {
		if err = run(func(ctx context.Context) error { return s.reach(ctx, Linearizable) }); err == nil {
			opts.Revision = s.replica.machine().Revision() + 1
		}
	}
	return func(yield func(WatchBatch, error) bool) {
		ended := err
		if ended == nil {
			ended = run(func(ctx context.Context) error { return s.watch(ctx, opts, yield) })
		}
		if ended != nil {
			yield(WatchBatch{}, ended)
		}
	}
}

// withOwnKeys returns opts with copies of its slices.
func withOwnKeys(opts WatchOptions) WatchOptions {
	opts.Prefix, opts.From, opts.To = bytes.Clone(opts.Prefix), bytes.Clone(opts.From), bytes.Clone(opts.To)
	return opts
}

// watch gives batches until there is an error, or yield wants no more.
func (s *Store) watch(ctx context.Context, opts WatchOptions, yield func(WatchBatch, error) bool) error {
	woken := make(chan struct{}, 1)
	w := newWatcher(s.replica, opts, func() {
		select {
		case woken <- struct{}{}:
		default:
		}
	})
	defer w.Close()
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	for ctx.Err() == nil {
		batch, ok, err := w.Next()
		if err != nil {
			return err
		}
		if ok {
			if !yield(owned(batch), nil) {
				return nil
			}
			continue
		}
		select {
		case <-woken:
		case <-ctx.Done():
		case <-tick.C:
			// A replica that has stopped changes no more. One that has yet to replay its log will.
			if err := s.reach(ctx, AtLeastIndex(1)); err != nil && !errors.Is(err, ErrNotReady) {
				return err
			}
			w.Report()
		}
	}
	return ctx.Err()
}

// owned gives a batch with memory of its own.
func owned(batch WatchBatch) WatchBatch {
	for i := range batch.Events {
		item := &batch.Events[i].Item
		item.Key, item.Value = bytes.Clone(item.Key), bytes.Clone(item.Value)
	}
	return batch
}

// Watcher is a watch for callers that wait in a way of their own; others call Store.Watch. One
// goroutine at a time calls its methods.
type Watcher struct {
	replica replica
	wake    func()
	// opts.Revision is where to begin with the next machine.
	opts WatchOptions
	// at is the place in the changes of machine, nil before the first call of Next.
	at      *watch.Watcher
	machine *Machine
	// told is the revision up to which the caller knows that it has everything; it has heard nothing
	// yet while begun is false. report says that it is to be told of a newer one.
	told          Revision
	begun, report bool
}

// NewWatcher begins a watch of a key-value group on this node. With Revision 0 it begins behind
// what is applied here: call Reach before. wake is called once after each time that Next had
// nothing, when there may be something; it must not block, and may be called once more after Close.
// A replica that is behind does not call wake, so opts.FailIfBehind has no effect here: poll
// node.Group.KeepingUp. REQUIRES: opts are valid, and the group was opened with a Factory.
func NewWatcher(group *node.Group, opts WatchOptions, wake func()) *Watcher {
	return newWatcher(groupReplica{Group: group}, withOwnKeys(opts), wake)
}

// Revisions gives the oldest revision of a key-value group on this node that can be read, 0 before
// the first compaction, and the newest. REQUIRES: the group was opened with a Factory.
func Revisions(group *node.Group) (compacted, newest Revision) {
	m := machineOf(group)
	return m.Compacted(), m.Revision()
}

func newWatcher(r replica, opts WatchOptions, wake func()) *Watcher {
	if opts.Revision == 0 {
		opts.Revision = r.machine().Revision() + 1
	}
	return &Watcher{replica: r, opts: opts, wake: wake, told: opts.Revision - 1, report: opts.Progress}
}

// Report has Next give a batch without events when there are none and the store is at a newer
// revision, if opts.Progress asks for such batches. The first comes by itself.
func (w *Watcher) Report() { w.report = w.opts.Progress }

// Next gives the next batch, and false when there is none for now. It does not wait. Errors are
// those of Store.Watch. Keys and values are shared with others: nobody may change them.
func (w *Watcher) Next() (WatchBatch, bool, error) {
	for {
		batch, ok, err := w.next()
		switch {
		case errors.Is(err, statemachine.ErrClosed):
			if closed := w.machine; w.replica.machine() == closed {
				return WatchBatch{}, false, ErrClosed
			}
			w.Close() // A snapshot has replaced the machine; the next one has what comes after the cursor.
			continue
		case errors.Is(err, statemachine.ErrFailed):
			err = w.replica.Fail(err)
		case err == nil && !ok && w.report:
			w.report, ok = false, batch.Revision > w.told || batch.Revision == w.told && !w.begun
		}
		if ok {
			w.told, w.begun = batch.Revision, true
		}
		return batch, ok, err
	}
}

// next asks the machine at hand, the group's current one if there is none.
func (w *Watcher) next() (WatchBatch, bool, error) {
	if w.at == nil {
		if err := w.replica.Serving(); err != nil {
			return WatchBatch{}, false, err
		}
		w.machine = w.replica.machine()
		at, err := w.machine.Watch(w.opts, w.wake)
		if err != nil {
			return WatchBatch{}, false, err
		}
		w.at = at
	}
	return w.at.Next()
}

// Close ends the watch. After that Next would begin it again where it was.
func (w *Watcher) Close() {
	if w.at != nil {
		w.opts.Revision = w.at.Cursor()
		w.at.Close()
		w.at = nil
	}
}
