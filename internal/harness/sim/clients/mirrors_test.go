package clients

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/mirror"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const staleAfter = time.Second

func TestMirrorsAndLeadersUnderFaults(t *testing.T) {
	start := func(r *run) {
		r.startWriters()
		r.startMirrors()
		r.startLeaders()
	}
	runSeeds(t, start, []string{"mirror stale", "mirror compacted", "leadership lost", "leader deposed"})
}

func (r *run) startMirrors() {
	for i := range 3 {
		r.start(fmt.Sprint("mirror ", i), (*actor).mirror)
	}
}

// anyDB returns the actor's client, or the embedded store of a random node.
func (a *actor) anyDB() model.DB {
	if a.random.IntN(3) == 0 {
		return a.cluster.Store(a.random.IntN(a.cluster.Size()))
	}
	return a.client
}

// slowDB has short pages, so that loads overlap with writes and faults. It counts compactions.
type slowDB struct {
	model.DB
	actor *actor
	// lag delays each batch of a watch but the first, so that pages and polls overtake the watch.
	lag time.Duration
}

func (s slowDB) Range(ctx context.Context, opts model.RangeOptions) (model.RangeResult, error) {
	if opts.MaxBytes > 0 {
		opts.MaxBytes = 1000
		time.Sleep(20 * time.Millisecond)
	}
	return s.DB.Range(ctx, opts)
}

func (s slowDB) Watch(ctx context.Context, opts model.WatchOptions) iter.Seq2[model.WatchBatch, error] {
	return func(yield func(model.WatchBatch, error) bool) {
		var delay time.Duration
		for batch, err := range s.DB.Watch(ctx, opts) {
			if errors.Is(err, model.ErrCompacted) {
				s.actor.reached.add("mirror compacted")
			}
			time.Sleep(delay)
			if delay = s.lag; !yield(batch, err) {
				return
			}
		}
	}
}

// mirrored maps each key to its fingerprint.
type mirrored map[string][2]uint64

// fingerprint returns an item's revision and a checksum of its value.
func fingerprint(revision model.Revision, value []byte) [2]uint64 {
	return [2]uint64{uint64(revision), uint64(crc32.ChecksumIEEE(value))}
}

// mirror runs one mirror for a few seconds, or until its node stops.
func (a *actor) mirror() {
	ctx, cancel := context.WithTimeout(a.ctx, between(a.random, time.Second, 12*time.Second))
	defer cancel()
	prefix := pick(a.random, "", "data/", "data/a/")
	db := slowDB{a.anyDB(), a, pick(a.random, 0, 150*time.Millisecond)}
	m := mirror.New(ctx, db, mirror.Options{Prefix: []byte(prefix), StaleAfter: staleAfter})
	defer m.Close()
	seen := &snapshots{}
	a.atEnd(func() { seen.check(a, prefix) })
	var checker sync.WaitGroup
	defer checker.Wait()
	defer cancel()
	forked := a.fork()
	checker.Go(func() {
		for ctx.Err() == nil {
			forked.checkFreshness(ctx, m, seen)
		}
	})

	replayed := mirrored{}
	for update, err := range m.Updates(ctx) {
		if err != nil {
			if ctx.Err() == nil && !errors.Is(err, kv.ErrClosed) && !errors.As(err, new(*kv.FailedError)) {
				a.failf("%s: stopped with: %v", a.name, err)
			}
			return
		}
		for _, c := range update.Changes {
			old, had := replayed[c.Key]
			if had != (c.Old != nil) || had && old != fingerprint(c.Old.ModRevision, c.Old.Value) {
				a.failf("%s: the change of %s does not begin where the last one ended", a.name, c.Key)
			}
			if delete(replayed, c.Key); c.New != nil {
				replayed[c.Key] = fingerprint(c.New.ModRevision, c.New.Value)
			}
		}
		if !maps.Equal(replayed, contentOf(update.Snapshot)) {
			a.failf("%s: the changes up to revision %d don't add up to the snapshot", a.name, update.Snapshot.Revision())
		}
		seen.add(update.Snapshot)
		if a.random.IntN(20) == 0 {
			a.pause(time.Second)
		}
	}
}

func contentOf(s *mirror.Snapshot[string, []byte]) mirrored {
	c := mirrored{}
	for e := range s.All() {
		c[e.Key] = fingerprint(e.ModRevision, e.Value)
	}
	return c
}

// snapshots are those that readers of one mirror have seen.
type snapshots struct {
	mu  sync.Mutex
	all []*mirror.Snapshot[string, []byte]
}

func (s *snapshots) add(snapshot *mirror.Snapshot[string, []byte]) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, snapshot)
}

// check checks at the end of a run that each snapshot still equals the history at its revision.
func (s *snapshots) check(a *actor, prefix string) {
	slices.SortFunc(s.all, func(x, y *mirror.Snapshot[string, []byte]) int {
		return cmp.Compare(x.Revision(), y.Revision())
	})
	want, next := mirrored{}, model.Revision(1)
	for _, snapshot := range s.all {
		for _, e := range a.history.changes(next, snapshot.Revision()+1) {
			if key := string(e.Item.Key); e.Deleted {
				delete(want, key)
			} else if strings.HasPrefix(key, prefix) {
				want[key] = fingerprint(e.Item.ModRevision, e.Item.Value)
			}
		}
		if next = snapshot.Revision() + 1; !maps.Equal(contentOf(snapshot), want) {
			a.failf("%s: a mirror of %q with %d keys differs from the store, which has %d at revision %d",
				a.name, prefix, snapshot.Len(), len(want), snapshot.Revision())
		}
	}
}

// checkFreshness checks what Stale and Sync promise about the writes committed so far.
func (a *actor) checkFreshness(ctx context.Context, m *mirror.Mirror[string, []byte], seen *snapshots) {
	committed := a.history.revision()
	time.Sleep(staleAfter + time.Millisecond)
	if m.Stale() != nil {
		a.reached.add("mirror stale")
	} else if at := m.Revision(); at < committed {
		a.failf("%s: not stale at revision %d, %v after revision %d", a.name, at, staleAfter, committed)
	}
	ctx, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
	defer cancel()
	committed = a.history.revision()
	if s, err := m.Sync(ctx); err == nil {
		if s.Revision() < committed {
			a.failf("%s: Sync returned revision %d after revision %d", a.name, s.Revision(), committed)
		}
		seen.add(s)
		a.progressed()
	}
}
