package campaign

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/harness/chaos/history"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// watchers are the clients that watch the store. They keep running after the faults and the other
// clients have ended, until they have received every event.
type watchers struct {
	*workload
	all    []*watcher
	cancel context.CancelFunc
	ctx    context.Context
	wait   sync.WaitGroup

	mu sync.Mutex
	// changes are those of each revision, as the first watcher got them. A deleted key has version 0.
	changes map[uint64][]history.Item
}

// watcher is one of them.
type watcher struct {
	*watchers
	name   string
	client *client.Client
	// prefix selects the keys that it watches. With "", it gets an event for every revision.
	prefix string
	// restless makes it restart its watch now and then.
	restless bool

	// next is the first revision not yet received. It and the rest are guarded by watchers.mu.
	next uint64
	// got are the changes that came, if prefix is set, and missed the revisions that were compacted
	// before they came.
	got    map[uint64][]history.Item
	missed map[uint64]bool
}

func (w *workload) startWatchers() (*watchers, error) {
	x := &watchers{workload: w, changes: map[uint64][]history.Item{}}
	x.ctx, x.cancel = context.WithCancel(context.Background())
	for i, name := range []string{"one", "a restless one", "one of some keys"} {
		if err := x.add(&watcher{name: name, restless: i == 1, prefix: []string{"", "", generations}[i]}); err != nil {
			return x, err
		}
	}
	return x, nil
}

func (x *watchers) add(w *watcher) (err error) {
	w.watchers, w.next, w.got, w.missed = x, 1, map[uint64][]history.Item{}, map[uint64]bool{}
	w.client, err = client.Open(x.options(len(x.all)))
	if err != nil {
		return err
	}
	x.all = append(x.all, w)
	x.wait.Go(func() {
		for x.ctx.Err() == nil {
			w.watch()
		}
		_ = w.client.Close() // its error is of no interest
	})
	return nil
}

func (x *watchers) stop() {
	x.cancel()
	x.wait.Wait()
}

// watch watches from the next revision on, until something fails or the watcher is restless.
func (w *watcher) watch() {
	left := -1
	if w.restless {
		left = 1 + rand.IntN(300)
	}
	opts := client.WatchOptions{Prefix: []byte(w.prefix), Revision: model.Revision(w.next), Progress: true}
	for batch, err := range w.client.Watch(w.ctx, opts) {
		var compacted *client.RevisionError
		switch {
		case w.ctx.Err() != nil:
			return
		case errors.As(err, &compacted):
			w.skip(uint64(compacted.Bound))
			return
		case !w.counted(watching, err):
			return
		}
		w.take(&batch)
		if left--; left == 0 {
			return
		}
	}
}

// skip passes over revisions that were compacted.
func (w *watcher) skip(bound uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if bound <= w.next {
		w.violate("is told that revision %d is compacted, and the oldest is %d", w.next, bound)
	}
	for ; w.next < bound; w.next++ {
		w.missed[w.next] = true
	}
}

func (w *watcher) violate(format string, args ...any) {
	w.tally.violate(fmt.Sprintf("watches: %s %s", w.name, fmt.Sprintf(format, args...)))
}

// take records a batch, and checks that revisions arrive in order, whole and once.
func (w *watcher) take(batch *model.WatchBatch) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for events := batch.Events; len(events) > 0; {
		revision, n := events[0].Item.ModRevision, 1
		for n < len(events) && events[n].Item.ModRevision == revision {
			n++
		}
		at, items := uint64(revision), make([]history.Item, n)
		for i := range items {
			items[i] = itemOf(events[i].Item)
		}
		events = events[n:]
		if at < w.next || (w.prefix == "" && at > w.next) || revision > batch.Revision {
			w.violate("gets revision %d in a batch up to %d; expected %d", at, batch.Revision, w.next)
		}
		w.next = at + 1
		if w.prefix != "" {
			w.got[at] = items
		} else if w.changes[at] == nil {
			w.changes[at] = items
		} else if !slices.Equal(w.changes[at], items) {
			w.violate("gets other changes of revision %d than another: %v, not %v", at, items, w.changes[at])
		}
	}
	if reached := uint64(batch.Revision) + 1; w.prefix == "" && reached > w.next {
		w.violate("is told that it has everything up to revision %d, and has nothing of %d", batch.Revision, w.next)
	} else {
		w.next = max(w.next, reached)
	}
}

// finish waits for the watchers to reach the store's last revision. It compares their events with
// the store's history, as far back as that goes, and with the answers of the other clients. It
// returns the revisions that changed only keys outside the history.
func (x *watchers) finish(ctx context.Context, last uint64, ops []history.Op) (others map[uint64]bool, err error) {
	if err := x.add(&watcher{name: "the last one"}); err != nil {
		return nil, err
	}
	ticker := time.NewTicker(turnEvery)
	defer ticker.Stop()
	for _, w := range x.all {
		for w.reached() < last {
			select {
			case <-ticker.C:
			case <-ctx.Done():
				return nil, fmt.Errorf("watches: %s has come to revision %d of %d: %w",
					w.name, w.reached(), last, ctx.Err())
			}
		}
	}
	x.stop()
	for _, w := range x.all {
		w.compare()
	}
	x.checkAgainstHistory(ops)
	others = map[uint64]bool{}
	for revision, items := range x.changes {
		others[revision] = !slices.ContainsFunc(items, func(i history.Item) bool {
			return strings.HasPrefix(i.Key, generations)
		})
	}
	return others, nil
}

func (w *watcher) reached() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.next - 1
}

// compare checks that a watcher of a prefix got the same events for it as the other watchers.
func (w *watcher) compare() {
	for revision, items := range w.changes {
		if w.prefix == "" || w.missed[revision] {
			continue
		}
		want := slices.DeleteFunc(slices.Clone(items), func(i history.Item) bool {
			return !strings.HasPrefix(i.Key, w.prefix)
		})
		if got := w.got[revision]; !slices.Equal(got, want) {
			w.violate("gets %v of revision %d; expected %v", got, revision, want)
		}
	}
}

// checkAgainstHistory checks the watchers' events against what other clients have read and written.
func (x *watchers) checkAgainstHistory(ops []history.Op) {
	for i := range ops {
		o := &ops[i]
		for _, item := range o.Items {
			if changes := x.changes[item.Mod]; changes != nil && !slices.Contains(changes, item) {
				x.tally.violate(fmt.Sprintf("watches: nobody got what was read, but %v: %s", changes, o))
			}
		}
		wrote := o.Outcome == history.OK && (o.Kind == history.Put || o.Swapped)
		written := func(i history.Item) bool { return i.Key == o.Key && i.Value == o.Value }
		if changes := x.changes[o.Revision]; wrote && changes != nil && !slices.ContainsFunc(changes, written) {
			x.tally.violate(fmt.Sprintf("watches: nobody got what was written, but %v: %s", changes, o))
		}
	}
}
