package clients

import (
	"context"
	"reflect"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// history is what the cluster has committed. It is read from every replica without a client port.
type history struct {
	run *run

	mu sync.Mutex
	// commits has the revisions in ascending order. Only a restore of the cluster skips some.
	commits []commit
	// items is the store's content at the newest revision.
	items map[string]model.Item
	// onDelete has the key of each session, and a function to call when it is deleted.
	onDelete map[string]func()
	// compacted is the highest revision to which a compaction was requested.
	compacted model.Revision
	// entries[i] is entry i+1 of the log.
	entries []entry
}

// commit is a revision of the store.
type commit struct {
	revision model.Revision
	// events are its changes, with their previous items.
	events []model.Event
	// seenAt is a time by which it had been committed.
	seenAt time.Time
	// restored is set for the first revision of a restored cluster. It has lost the revisions after kept.
	restored bool
	kept     model.Revision
}

// entry is a committed log entry.
type entry struct {
	kind model.Kind
	body string
}

func newHistory(r *run) *history {
	return &history{run: r, items: map[string]model.Item{}, onDelete: map[string]func(){}}
}

// record reads from all replicas until stop is called.
func (h *history) record() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var readers sync.WaitGroup
	for i := range h.run.cluster.Size() {
		for _, read := range []func(context.Context, *kv.Host){h.readStore, h.readLog} {
			readers.Go(func() {
				for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
					read(ctx, h.run.cluster.Host(i))
				}
			})
		}
	}
	return func() {
		cancel()
		readers.Wait()
	}
}

// readStore records changes until the replica fails or has lost the next one to a compaction.
func (h *history) readStore(ctx context.Context, n *kv.Host) {
	for batch, err := range n.Store("kv").Watch(ctx, model.WatchOptions{Revision: h.revision() + 1}) {
		if err != nil {
			return
		}
		h.addChanges(batch.Events)
	}
}

func (h *history) addChanges(events []model.Event) {
	h.mu.Lock()
	defer h.mu.Unlock()
	known := h.newest()
	for _, e := range events {
		revision, key := e.Item.ModRevision, string(e.Item.Key)
		if revision <= known {
			continue
		}
		for revision > h.newest() {
			h.commits = append(h.commits, commit{revision: h.newest() + 1, seenAt: time.Now()})
		}
		if previous, ok := h.items[key]; ok {
			e.Previous = &previous
		}
		last := &h.commits[len(h.commits)-1]
		last.events = append(last.events, e)
		h.items[key] = e.Item
		if e.Deleted {
			delete(h.items, key)
			if f := h.onDelete[key]; f != nil {
				f()
			}
		}
	}
}

// addRestore records the first revision of a restored cluster, as one that replaces all keys.
func (h *history) addRestore(content model.RangeResult, first, kept model.Revision) {
	h.mu.Lock()
	defer h.mu.Unlock()
	c := commit{revision: first, seenAt: time.Now(), restored: true, kept: kept}
	for _, item := range h.items {
		c.events = append(c.events, model.Event{Item: model.Item{Key: item.Key}, Deleted: true, Previous: &item})
	}
	clear(h.items)
	for _, item := range content.Items {
		c.events = append(c.events, model.Event{Item: item})
		h.items[string(item.Key)] = item
	}
	h.commits = append(h.commits, c)
}

// isLost reports whether a restore that has been recorded has lost a revision.
func (h *history) isLost(revision model.Revision) bool {
	return slices.ContainsFunc(h.recorded(), func(c commit) bool {
		return c.restored && c.kept < revision && revision < c.revision
	})
}

// readLog records entries until the replica fails or has removed the next one.
func (h *history) readLog(ctx context.Context, n *kv.Host) {
	for {
		next := node.Index(h.lastIndex()) + 1
		if n.Group("log").WaitApplied(ctx, next) != nil {
			return
		}
		reader := n.Group("log").Ledger().Reader(next)
		records, err := reader.Batch(n.Group("log").Applied(), 1<<20, nil)
		h.mu.Lock()
		for _, r := range records {
			if int(r.ID.Index) == len(h.entries)+1 {
				h.entries = append(h.entries, entry{model.Kind(r.Kind), string(r.Body)})
			}
		}
		h.mu.Unlock()
		if reader.Close() != nil || err != nil {
			return
		}
	}
}

func (h *history) revision() model.Revision {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.newest()
}

// newest is revision for a caller that holds h.mu.
func (h *history) newest() model.Revision {
	if len(h.commits) == 0 {
		return 0
	}
	return h.commits[len(h.commits)-1].revision
}

// revisionBefore returns the newest revision that was known to be committed before a time.
func (h *history) revisionBefore(at time.Time) model.Revision {
	for _, c := range slices.Backward(h.recorded()) {
		if c.seenAt.Before(at) {
			return c.revision
		}
	}
	return 0
}

// recorded returns the revisions that have been recorded. The caller must not modify them.
func (h *history) recorded() []commit {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.commits
}

func (h *history) lastIndex() model.Index {
	h.mu.Lock()
	defer h.mu.Unlock()
	return model.Index(len(h.entries))
}

// changes returns the changes of the revisions in [from, to).
func (h *history) changes(from, to model.Revision) (events []model.Event) {
	commits := h.recorded()
	first := sort.Search(len(commits), func(i int) bool { return commits[i].revision >= from })
	for i := first; i < len(commits) && commits[i].revision < to; i++ {
		events = append(events, commits[i].events...)
	}
	return events
}

// log returns the entries that have been recorded.
func (h *history) log() []entry {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.entries
}

// whenDeleted arranges for f to be called when a replica first deletes key. f must not block.
func (h *history) whenDeleted(key string, f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.onDelete[key] = f
}

func (h *history) noteCompaction(revision model.Revision) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.compacted = max(h.compacted, revision)
}

func (h *history) mayBeCompacted(revision model.Revision) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return revision <= h.compacted
}

// complete waits for the sessions to expire, and checks the history against the store's content.
func (h *history) complete() {
	r := h.run
	time.Sleep(maxTTL + 3*time.Second)
	remote := r.cluster.Client()
	content, err := remote.Range(r.t.Context(), model.RangeOptions{})
	if err != nil {
		r.failf("the final read failed: %v", err)
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if content.Revision != h.newest() || len(content.Items) != len(h.items) {
		r.failf("the store has %d keys at revision %d, the history %d at revision %d",
			len(content.Items), content.Revision, len(h.items), h.newest())
	}
	for _, item := range content.Items {
		if !reflect.DeepEqual(normalized(item), normalized(h.items[string(item.Key)])) {
			r.failf("key %s differs from its last change in the history", item.Key)
		}
		if _, ofSession := h.onDelete[string(item.Key)]; ofSession || item.Lease != 0 {
			r.failf("key %s has outlived its session", item.Key)
		}
	}
	for _, c := range h.commits {
		if len(c.events) == 0 && !c.restored {
			r.failf("the history has no change of revision %d", c.revision)
		}
	}
}

// normalized returns an item whose value is nil if it is empty.
func normalized(item model.Item) model.Item {
	if len(item.Value) == 0 {
		item.Value = nil
	}
	return item
}
