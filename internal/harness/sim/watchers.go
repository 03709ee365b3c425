package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// Some clients watch the store during all faults. Each applies the events it receives to a copy of
// the keys, and compares the copy with the store at the batch's revision. That detects an event
// that is missing, repeated, out of order or has the wrong revision, and an empty batch that
// overtakes events. Watchers run when a node applies entries and have their own random sources, so
// they don't affect the rest of the run.

// watchers is how many there are.
const watchers = 3

// watcher is a client that watches.
type watcher struct {
	world  *World
	number int
	random *rand.Rand
	opts   model.WatchOptions
	// at is the watch on host during the given life, or nil.
	at   *kvmachine.Watcher
	host *host
	life int
	// woken is set if a batch may be ready.
	woken bool
	// away is when it resumes watching. The pause can be long enough for the history to be compacted.
	away time.Duration
	// asks and rights are the user's request and permissions; nil if the embedding program watches.
	asks   *userRequest
	rights *rights.Stream
	// reading is set while other events run in the middle of its read.
	reading bool
	// next is the first revision not yet received, and items are the keys before it; nil before the
	// first watch.
	next  model.Revision
	items map[string]model.Item
}

func newWatcher(w *World, number int) *watcher {
	x := &watcher{world: w, number: number, random: rand.New(rand.NewPCG(w.Plan.Seed, uint64(2000+number)))}
	if number > 0 {
		x.opts.From, x.opts.To = []byte("key-2"), []byte("key-5")
	}
	x.opts.Previous, x.opts.Progress = x.random.IntN(2) == 0, true
	if w.Plan.Users && number > 0 {
		x.asks = &userRequest{
			who:  credentialsOf(number % len(w.clients)),
			verb: rpc.VerbWatch,
			args: &rpc.WatchArgs{From: x.opts.From, To: x.opts.To},
		}
	}
	return x
}

// watch runs the watchers of a node, and connects some of the unconnected watchers to it.
func (w *World) watch(l *host) {
	for _, x := range w.watchers {
		if x.reading {
			continue
		}
		// The first watcher stays while a snapshot replaces its machine.
		if x.at != nil && (x.host.life != x.life || x.host.lost || (x.number > 0 && x.random.IntN(50) == 0)) {
			x.leave()
			x.away = w.Now() + time.Duration(x.random.Int64N(int64(3*time.Second)))*time.Duration(x.random.IntN(2))
		}
		if x.at == nil && w.Now() >= x.away && l.isHealthy() && l.up() &&
			l.groups[kvAt].Serving() == nil && x.random.IntN(4) == 0 {
			x.join(l)
		}
		if x.at == nil || x.host != l || x.random.IntN(2) == 0 { // they are slow
			continue
		}
		if x.random.IntN(8) == 0 {
			x.at.Report()
			x.woken = true
		}
		x.take(1 + x.random.IntN(3))
	}
}

func (x *watcher) leave() {
	if x.host.life == x.life {
		x.at.Close()
	}
	x.at = nil
}

// join resumes the watch on a node, or starts over from the node's current keys.
func (x *watcher) join(l *host) {
	if !x.mayJoin(l) {
		return
	}
	if x.items == nil {
		at, items, err := x.read(l, model.Latest)
		if err != nil {
			return
		}
		x.next, x.items = at+1, items
	} else {
		x.world.coverage.add(watchResumed)
	}
	opts := x.opts
	opts.Revision = x.next
	x.host, x.life, x.woken = l, l.life, true
	x.at = kvmachine.NewWatcher(l.groups[kvAt], opts, func() { x.woken = true })
}

// read returns the watched keys as a node has them at a revision.
func (x *watcher) read(l *host, at model.Revision) (model.Revision, map[string]model.Item, error) {
	m, _ := l.store()
	got, err := m.Range(context.Background(), model.RangeOptions{From: x.opts.From, To: x.opts.To, Revision: at})
	items := map[string]model.Item{}
	for _, item := range got.Items {
		items[string(item.Key)] = item
	}
	return got.Revision, items, err
}

// take handles up to most batches that are ready.
func (x *watcher) take(most int) {
	for ; x.woken && most > 0; most-- {
		x.woken = false
		batch, ok, err := x.nextBatch()
		if err != nil {
			x.ended(err)
			return
		}
		if ok {
			x.woken = true
			x.look(&batch)
		}
	}
}

// ended handles the end of a watch. The watcher starts over if the history was compacted, and
// otherwise resumes on another node.
func (x *watcher) ended(err error) {
	var revision *model.RevisionError
	if errors.As(err, &revision) {
		m, _ := x.host.store()
		x.world.coverage.add(watchOvertaken)
		if revision.Bound <= x.next || x.next > m.Compacted() {
			x.violate("fails with %v, and the store is compacted to %d", err, m.Compacted())
		}
		x.items = nil
	}
	var denied *rpc.Error
	if errors.As(err, &denied) {
		x.world.coverage.add(watchDenied)
		x.away = x.world.Now() + time.Duration(x.random.Int64N(int64(time.Second)))
	}
	x.leave()
}

// mayJoin reports whether a node allows the client to watch.
func (x *watcher) mayJoin(l *host) bool {
	if x.asks == nil {
		return true
	}
	a := x.asks.request(kvAt, false)
	if reach, denied := a.Decide(l.users()); reach || denied != nil {
		return false // it tries again later
	}
	x.rights = rights.NewStream(a.Who, a.Group, a.Needs(), l.accessState)
	return true
}

// nextBatch returns the next batch, as kv/server does.
func (x *watcher) nextBatch() (batch model.WatchBatch, ok bool, err error) {
	if x.rights == nil {
		return x.at.Next()
	}
	err = x.rights.Read(func() (err error) {
		x.runOtherEvents()
		if x.host.life != x.life {
			return errBroken
		}
		batch, ok, err = x.at.Next()
		return err
	})
	return batch, ok, err
}

// runOtherEvents runs other events before the client's batch is read, until its node has applied some
// entries. Those may revoke its permission.
func (x *watcher) runOtherEvents() {
	w, g := x.world, x.host.groups[kvAt]
	if w.calm || w.depth >= maxDepth || x.random.IntN(8) > 0 {
		return
	}
	x.reading = true
	w.depth++
	until := g.Applied() + node.Index(x.random.IntN(10))
	for range 500 {
		w.step()
		if w.violation != nil || x.host.life != x.life || g.Applied() >= until {
			break
		}
	}
	w.depth--
	x.reading = false
}

// checkPermitted checks that the client receives no event from after it lost its permission.
func (x *watcher) checkPermitted(batch *model.WatchBatch) {
	if x.asks == nil {
		return
	}
	at := batch.Revision
	if n := len(batch.Events); n > 0 {
		at = batch.Events[n-1].Item.ModRevision
	}
	from := x.world.accessVersionAtRevision(at)
	for _, r := range x.world.accessModels[from:] {
		if r.allows(x.asks, kvGroup) {
			return
		}
	}
	x.violate("gets a change of revision %d, and has had no right to it since change %d", at, from)
}

// look applies a batch and compares the result with the store.
func (x *watcher) look(batch *model.WatchBatch) {
	for i := range batch.Events {
		e := &batch.Events[i]
		key, at := string(e.Item.Key), e.Item.ModRevision
		before, there := x.items[key]
		switch {
		case at < x.next || at > batch.Revision || (i > 0 && at < batch.Events[i-1].Item.ModRevision):
			x.violate("gets a change of revision %d in a batch up to %d", at, batch.Revision)
		case e.Deleted && !there,
			!e.Deleted && (e.Item.Version != before.Version+1 ||
				(there && e.Item.CreateRevision != before.CreateRevision)):
			x.violate("gets a change of %s at revision %d that does not follow version %d", key, at, before.Version)
		case x.opts.Previous && (e.Previous != nil) != there, e.Previous != nil && !sameItem(*e.Previous, before):
			x.violate("gets a change of %s at revision %d with another item before it than version %d",
				key, at, before.Version)
		}
		delete(x.items, key)
		if !e.Deleted {
			x.items[key] = e.Item
		}
	}
	x.checkPermitted(batch)
	x.next = batch.Revision + 1
	x.compare(x.host, batch.Revision)
}

// compare checks the watcher's keys against a node's at a revision, if that can still be read.
func (x *watcher) compare(l *host, at model.Revision) {
	if at == 0 {
		return
	}
	_, items, err := x.read(l, at)
	if err != nil {
		return
	}
	same := len(items) == len(x.items)
	for key, item := range items {
		same = same && sameItem(item, x.items[key])
	}
	if !same {
		x.violate("has %d keys after revision %d that are not the %d of the store", len(x.items), at, len(items))
	}
}

func sameItem(a, b model.Item) bool {
	return bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value) && a.CreateRevision == b.CreateRevision &&
		a.ModRevision == b.ModRevision && a.Version == b.Version && a.Lease == b.Lease
}

func (x *watcher) violate(format string, args ...any) {
	at := "nobody"
	if x.host != nil {
		at = string(x.host.id)
	}
	x.world.violate(fmt.Errorf(
		"watch: client %d at %s, from revision %d on, "+format, append([]any{x.number, at, x.next}, args...)...))
}

// compareWatchers requires every watcher to receive all events from a healthy node. A watcher is
// polled only after it was notified.
func (w *World) compareWatchers(hosts []*host) error {
	for i, x := range w.watchers {
		x.asks, x.rights = nil, nil // all see everything in the end
		if x.at != nil && (x.host.life != x.life || !slices.Contains(hosts, x.host)) {
			x.leave()
		}
		if x.at == nil {
			x.join(hosts[i%len(hosts)])
		}
		for x.woken && x.at != nil {
			x.take(1)
		}
		if x.at != nil {
			m, _ := x.host.store()
			x.compare(x.host, m.Revision())
		}
	}
	return w.violation
}
