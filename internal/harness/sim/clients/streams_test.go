package clients

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// catchUpDelay is how long after the faults a stream's goal is set. By then a replica with a lasting
// fault has fallen behind.
const catchUpDelay = 3 * time.Second

func (r *run) startStreams() {
	for i := range 3 {
		r.start(fmt.Sprint("watcher ", i), (*actor).watch)
	}
	for i := range 2 {
		r.start(fmt.Sprint("follower ", i), (*actor).follow)
	}
}

// goal is a revision or an index that a stream has to pass after the faults.
type goal struct {
	// newest returns the newest revision or index.
	newest func() uint64
	calmAt time.Time
	at     uint64
}

// advance notes that a stream has delivered everything up to position.
func (g *goal) advance(a *actor, position uint64) {
	switch {
	case !a.isCalm():
	case g.calmAt.IsZero():
		g.calmAt = time.Now()
	case time.Since(g.calmAt) < catchUpDelay:
	case g.at == 0:
		g.at = g.newest()
	case position > g.at:
		a.progressed()
	}
}

// readOn pauses now and then, as a slow reader does. It returns false to end the stream, which
// happens only while faults last.
func (a *actor) readOn() bool {
	if a.isCalm() {
		return true
	}
	if a.random.IntN(60) == 0 {
		a.pause(5 * time.Second)
	}
	return a.random.IntN(150) != 0
}

// watch runs one watch to its end.
func (a *actor) watch() {
	before := a.history.revision()
	opts := model.WatchOptions{
		Prefix:   []byte(pick(a.random, "", "data/", "data/a/", "data/c/1")),
		Previous: a.random.IntN(2) == 0,
		Progress: a.random.IntN(2) == 0,
		Revision: pick(a.random, 0, before+1, before+10, before-min(before, 30)),
	}
	batches := a.client.Watch(a.ctx, opts)
	w := &watched{actor: a, opts: opts, next: opts.Revision}
	if opts.Revision == 0 {
		// The watch begins after what was committed before the call, and no later than this write.
		written, err := a.client.Put(a.ctx, []byte(string(opts.Prefix)+"-"), nil)
		if err != nil {
			return
		}
		w.earliest, w.latest = before+1, written
	}
	caughtUp := goal{newest: func() uint64 { return uint64(a.history.revision()) }}
	for batch, err := range batches {
		if err != nil {
			w.checkEnd(err)
			return
		}
		w.add(batch)
		caughtUp.advance(a, uint64(batch.Revision))
		if !a.readOn() {
			return
		}
	}
	a.failf("%s: a watch ended without an error", a.name)
}

// watched is the state of the check of one watch.
type watched struct {
	*actor
	opts model.WatchOptions
	// next is the first revision that was not delivered. It is 0 while only its bounds are known.
	next             model.Revision
	earliest, latest model.Revision
}

func (w *watched) add(batch model.WatchBatch) {
	if w.next == 0 {
		w.next = batch.Revision + 1
		if len(batch.Events) > 0 {
			w.next = batch.Events[0].Item.ModRevision
		}
		if w.next < w.earliest {
			w.failf("%s: a watch from now on began at revision %d, before %d", w.name, w.next, w.earliest)
		}
		w.next = min(w.next, w.latest)
	}
	if batch.Revision+1 < w.next || len(batch.Events) == 0 && !w.opts.Progress {
		w.failf("%s: a batch of %d events up to revision %d, when %d was next",
			w.name, len(batch.Events), batch.Revision, w.next)
	}
	w.expect(batch.Events, batch.Revision+1)
}

// expect checks at the end that events are the changes from the cursor up to, but without, end.
func (w *watched) expect(events []model.Event, end model.Revision) {
	from := w.next
	w.next = max(w.next, end)
	w.atEnd(func() {
		want := slices.DeleteFunc(w.history.changes(from, end), func(e model.Event) bool {
			return !bytes.HasPrefix(e.Item.Key, w.opts.Prefix)
		})
		if !slices.EqualFunc(events, want, w.sameEvent) {
			w.failf("%s: a watch of %q delivered %s for revisions [%d, %d), expected %s",
				w.name, w.opts.Prefix, describe(events), from, end, describe(want))
		}
	})
}

func (w *watched) sameEvent(got, want model.Event) bool {
	if !w.opts.Previous {
		want.Previous = nil
	}
	if (got.Previous == nil) != (want.Previous == nil) {
		return false
	}
	return got.Deleted == want.Deleted && reflect.DeepEqual(normalized(got.Item), normalized(want.Item)) &&
		(got.Previous == nil || reflect.DeepEqual(normalized(*got.Previous), normalized(*want.Previous)))
}

func describe(events []model.Event) string {
	var names []string
	for _, e := range events[:min(len(events), 8)] {
		names = append(names, fmt.Sprintf("%s@%d", e.Item.Key, e.Item.ModRevision))
	}
	return fmt.Sprintf("%d events %v", len(events), names)
}

// checkEnd checks the error that ended a watch.
func (w *watched) checkEnd(err error) {
	compacted, ok := errors.AsType[*model.RevisionError](err)
	switch {
	case w.ctx.Err() != nil:
	case ok && errors.Is(err, model.ErrCompacted):
		w.reached.add("watch compacted")
		if !w.history.mayBeCompacted(compacted.Asked) {
			w.failf("%s: a watch failed with %q, but that revision was not compacted", w.name, err)
		}
	case w.next == 0 && errors.Is(err, client.ErrUnavailable): // It could not read the newest revision.
	default:
		w.failf("%s: a watch failed with: %v", w.name, err)
	}
}

// follow runs one log follower to its end.
func (a *actor) follow() {
	last := a.history.lastIndex()
	opts := client.FollowOptions{
		From:     pick(a.random, 1, last+1, last+5, max(1, last-min(last, 30))),
		AllKinds: a.random.IntN(2) == 0,
	}
	follower := a.client.Log("log").Follow(opts)
	defer follower.Close()
	var records []model.Record
	a.atEnd(func() { a.checkRecords(opts, records) })
	caughtUp := goal{newest: func() uint64 { return uint64(a.history.lastIndex()) }}
	for next := max(opts.From, 1); a.ctx.Err() == nil; {
		ctx, cancel := a.callContext()
		record, err := follower.Next(ctx)
		cancel()
		removed, compacted := errors.AsType[*client.CompactedError](err)
		switch {
		case err == nil:
			records, next = append(records, record), record.Index+1
			caughtUp.advance(a, uint64(record.Index))
			if !a.readOn() {
				return
			}
		case compacted:
			a.reached.add("follower compacted")
			if removed.FirstIndex <= next {
				a.failf("%s: a follower at index %d failed with: %v", a.name, next, err)
			}
			return
		case !errors.Is(err, context.DeadlineExceeded) && a.ctx.Err() == nil:
			a.failf("%s: a follower failed with: %v", a.name, err)
			return
		}
	}
}

// checkRecords checks that a follower has delivered a part of the log without gaps.
func (a *actor) checkRecords(opts client.FollowOptions, records []model.Record) {
	log, next := a.history.log(), int(max(opts.From, 1))
	for _, r := range records {
		for !opts.AllKinds && next <= len(log) && log[next-1].kind != model.KindData {
			next++
		}
		if int(r.Index) != next || next > len(log) || log[next-1] != (entry{r.Kind, string(r.Body)}) {
			a.failf("%s: a follower delivered entry %d (%.10q), expected entry %d of %d",
				a.name, r.Index, r.Body, next, len(log))
			return
		}
		next++
	}
}
