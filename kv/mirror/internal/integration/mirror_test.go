package integration_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/mirror"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

type (
	rawMirror   = mirror.Mirror[string, []byte]
	rawSnapshot = mirror.Snapshot[string, []byte]
)

var options = mirror.Options{Prefix: []byte("m/")}

// fixture is a cluster in virtual time. Tests write through node 0.
type fixture struct {
	*kvtest.Cluster
	t   *testing.T
	ctx context.Context
}

func withCluster(t *testing.T, nodes int, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		largeValues := func(_ int, opts *kv.HostOptions) { opts.Groups[0].SegmentSize = 4 << 20 }
		test(t, &fixture{kvtest.NewWith(t, nodes, kvtest.Options{Configure: largeValues}), t, ctx})
	})
}

// onEveryDB runs a test on an embedded store, a remote client and a session.
func onEveryDB(t *testing.T, test func(*testing.T, *fixture, model.DB)) {
	for _, kind := range []string{"embedded", "remote", "session"} {
		t.Run(kind, func(t *testing.T) {
			withCluster(t, 1, func(t *testing.T, f *fixture) {
				var db model.DB = f.Store(0)
				if kind != "embedded" {
					db = f.Client()
				}
				if kind == "session" {
					session, err := coord.NewSession(f.ctx, db, coord.SessionOptions{})
					require.NoError(t, err)
					defer session.Close(f.ctx)
					db = session
				}
				test(t, f, db)
			})
		})
	}
}

func (f *fixture) mirror(db model.DB) *rawMirror {
	m := mirror.New(f.ctx, db, options)
	f.t.Cleanup(m.Close)
	return m
}

func (f *fixture) do(ops ...model.Op) model.Revision {
	r, err := f.Store(0).Txn(f.ctx, model.Do(ops...))
	require.NoError(f.t, err)
	return r.Revision
}

func put(key, value string) model.Op { return model.Put([]byte(key), []byte(value)) }
func del(key string) model.Op        { return model.Delete([]byte(key)) }

// compact removes all history.
func (f *fixture) compact() {
	f.do(put("other", ""))
	require.NoError(f.t, f.Store(0).Compact(f.ctx, f.do(put("other", ""))))
}

func (f *fixture) wait(m *rawMirror, revision model.Revision) *rawSnapshot {
	s, err := m.Wait(f.ctx, revision)
	require.NoError(f.t, err)
	require.GreaterOrEqual(f.t, s.Revision(), revision)
	return s
}

// requireEqualsStore compares a snapshot with the store at its revision.
func (f *fixture) requireEqualsStore(s *rawSnapshot) {
	f.t.Helper()
	r, err := f.Store(0).Range(f.ctx, model.RangeOptions{Prefix: options.Prefix, Revision: s.Revision()})
	require.NoError(f.t, err)
	var want, got []string
	for _, item := range r.Items {
		want = append(want, fmt.Sprintf("%s=%.8s@%d", item.Key, item.Value, item.ModRevision))
	}
	for e, err := range s.All() {
		require.NoError(f.t, err)
		got = append(got, fmt.Sprintf("%s=%.8s@%d", e.Key, e.Value, e.ModRevision))
	}
	require.Equal(f.t, want, got)
	require.Equal(f.t, len(want), s.Len())
}

// proxy is a DB whose reads and watches can be disturbed.
type proxy struct {
	model.DB
	// afterPage is called after each read of a page, before the mirror gets it.
	afterPage func()
	pages     atomic.Int64
	// watchErr, while it is set, ends every watch at its next batch.
	watchErr atomic.Pointer[error]
	// revisionLoss is subtracted from the revision of each read.
	revisionLoss atomic.Uint64
}

func (p *proxy) Range(ctx context.Context, opts model.RangeOptions) (model.RangeResult, error) {
	r, err := p.DB.Range(ctx, opts)
	r.Revision -= model.Revision(p.revisionLoss.Load())
	if opts.MaxBytes > 0 {
		if p.pages.Add(1); p.afterPage != nil {
			p.afterPage()
		}
	}
	return r, err
}

func (p *proxy) Watch(ctx context.Context, opts model.WatchOptions) iter.Seq2[model.WatchBatch, error] {
	return func(yield func(model.WatchBatch, error) bool) {
		for batch, err := range p.DB.Watch(ctx, opts) {
			if injected := p.watchErr.Load(); injected != nil {
				batch, err = model.WatchBatch{}, *injected
			}
			if !yield(batch, err) || err != nil {
				return
			}
		}
	}
}

var errDown = errors.New("the node is down")

func TestSnapshotsEqualTheStoreAndNeverChange(t *testing.T) {
	onEveryDB(t, func(t *testing.T, f *fixture, db model.DB) {
		m := f.mirror(db)
		require.Zero(t, f.wait(m, 0).Len())
		require.NoError(t, m.Stale())
		old := f.wait(m, f.do(put("m/b", "1"), put("m/a", "1"), put("other", "1")))
		f.do(del("m/a"), put("m/b", "2"), put("m/c", "2"))
		s, err := m.Sync(f.ctx)
		require.NoError(t, err)
		require.Equal(t, old.Revision()+1, m.Revision())
		f.requireEqualsStore(old)
		f.requireEqualsStore(s)

		value, err := m.Get(f.ctx, "m/b")
		require.NoError(t, err)
		require.Equal(t, "2", string(value))
		for _, missing := range []string{"m/a", "other", ""} {
			_, err = m.Get(f.ctx, missing)
			require.ErrorIs(t, err, kv.ErrNotFound)
		}
		var keys []string
		for e := range s.From("m/bb") {
			keys = append(keys, e.Key)
		}
		require.Equal(t, []string{"m/c"}, keys)
	})
}

func TestWaitIsPromptForARevisionOutsideTheRange(t *testing.T) {
	onEveryDB(t, func(t *testing.T, f *fixture, db model.DB) {
		m := f.mirror(db)
		f.wait(m, f.do(put("m/a", "1")))
		for range 5 {
			revision, began := f.do(put("other", "")), time.Now()
			f.wait(m, revision)
			require.Less(t, time.Since(began), 20*time.Millisecond)
		}
		ctx, cancel := context.WithTimeout(f.ctx, time.Second)
		defer cancel()
		_, err := m.Wait(ctx, 100)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "at revision 6, waiting for 100")
	})
}

func TestALoadFinishesAlthoughEveryPageIsCompactedAndChanged(t *testing.T) {
	onEveryDB(t, func(t *testing.T, f *fixture, db model.DB) {
		for i := range 10 { // three to a page
			f.do(put(fmt.Sprint("m/", i), strings.Repeat("x", 300<<10)))
		}
		p := &proxy{DB: db}
		p.afterPage = func() {
			n := p.pages.Load()
			f.do(put("m/0", fmt.Sprint(n)), del(fmt.Sprint("m/", n)), put(fmt.Sprint("m/9", n), "new"))
			time.Sleep(10 * time.Millisecond)
			f.compact()
		}
		m := f.mirror(p)
		f.wait(m, 0)
		require.LessOrEqual(t, p.pages.Load(), int64(4), "the load started over")
		s, err := m.Sync(f.ctx)
		require.NoError(t, err)
		f.requireEqualsStore(s)
	})
}

// slowWatch delivers each batch late.
type slowWatch struct{ model.DB }

func (s slowWatch) Watch(ctx context.Context, opts model.WatchOptions) iter.Seq2[model.WatchBatch, error] {
	return func(yield func(model.WatchBatch, error) bool) {
		for batch, err := range s.DB.Watch(ctx, opts) {
			if time.Sleep(100 * time.Millisecond); !yield(batch, err) {
				return
			}
		}
	}
}

func TestTheFirstSnapshotIsConsistentWhenPagesAreAheadOfTheWatch(t *testing.T) {
	withCluster(t, 1, func(t *testing.T, f *fixture) {
		for i := range 7 {
			f.do(put(fmt.Sprint("m/", i), strings.Repeat("x", 300<<10)))
		}
		p := &proxy{DB: slowWatch{f.Store(0)}}
		p.afterPage = func() { f.do(put("m/0", fmt.Sprint(p.pages.Load())), put("m/z", fmt.Sprint(p.pages.Load()))) }
		f.requireEqualsStore(f.wait(f.mirror(p), 0))
	})
}

func TestAMirrorResumesAfterAnErrorAndReloadsAfterACompaction(t *testing.T) {
	onEveryDB(t, func(t *testing.T, f *fixture, db model.DB) {
		p := &proxy{DB: db}
		m := f.mirror(p)
		f.wait(m, f.do(put("m/a", "1"), put("m/b", "1"), put("m/c", "1")))
		p.watchErr.Store(&errDown)
		revision := f.do(put("m/b", "2"))
		time.Sleep(6 * time.Second)
		require.ErrorIs(t, m.Stale(), errDown)
		p.watchErr.Store(nil)
		f.requireEqualsStore(f.wait(m, revision))
		require.EqualValues(t, 1, p.pages.Load())

		next := subscribe(t, f, m)
		next()
		p.watchErr.Store(&errDown)
		revision = f.do(del("m/a"), put("m/b", "3"), put("m/d", "3"))
		time.Sleep(time.Second)
		f.compact()
		p.watchErr.Store(nil)
		f.requireEqualsStore(f.wait(m, revision))
		require.EqualValues(t, 2, p.pages.Load())
		require.Equal(t, []string{"m/a 1>", "m/b 2>3", "m/d >3"}, next())
		require.NoError(t, m.Stale())
	})
}

// subscribe returns a function that waits for the next update, and describes its changes.
func subscribe(t *testing.T, f *fixture, m *rawMirror) (next func() []string) {
	pull, stop := iter.Pull2(m.Updates(f.ctx))
	t.Cleanup(stop)
	value := func(e *mirror.Entry[string, []byte]) []byte {
		if e == nil {
			return nil
		}
		return e.Value
	}
	return func() (changes []string) {
		update, err, _ := pull()
		require.NoError(t, err)
		for _, c := range update.Changes {
			changes = append(changes, fmt.Sprintf("%s %s>%s", c.Key, value(c.Old), value(c.New)))
		}
		return changes
	}
}

func TestASlowSubscriberGetsTheNetChanges(t *testing.T) {
	withCluster(t, 1, func(t *testing.T, f *fixture) {
		f.do(put("m/a", "1"), put("m/b", "1"))
		m := f.mirror(f.Store(0))
		next := subscribe(t, f, m)
		require.Equal(t, []string{"m/a >1", "m/b >1"}, next())

		f.do(put("m/a", "2"), put("m/gone", "2"))
		f.wait(m, f.do(put("m/a", "3"), del("m/b"), del("m/gone")))
		require.Equal(t, []string{"m/a 1>3", "m/b 1>"}, next())

		f.do(put("m/early", "4"))
		var many []model.Op // With their deletion, they are more changes than the mirror remembers.
		for i := range 5000 {
			many = append(many, put(fmt.Sprint("m/many/", i), ""))
		}
		f.do(many...)
		f.wait(m, f.do(model.DeletePrefix([]byte("m/many/")), del("m/a")))
		require.Equal(t, []string{"m/a 3>", "m/early >4"}, next())

		f.wait(m, f.do(put("other", "")))
		time.AfterFunc(time.Second, func() { _, _ = f.Store(0).Put(f.ctx, []byte("m/z"), []byte("5")) })
		require.Equal(t, []string{"m/z >5"}, next())
	})
}

func TestAMirrorOnAPartitionedNodeIsStaleAndStillServes(t *testing.T) {
	withCluster(t, 3, func(t *testing.T, f *fixture) {
		m := f.mirror(f.Store(2))
		f.wait(m, f.do(put("m/a", "1")))
		for range 100 {
			time.Sleep(100 * time.Millisecond)
			require.NoError(t, m.Stale())
		}
		f.Isolate(2)
		revision := f.do(put("m/a", "2"))
		time.Sleep(5 * time.Second)
		require.ErrorIs(t, m.Stale(), mirror.ErrStale)
		require.ErrorContains(t, m.Stale(), "reading the store's revision")
		value, err := m.Get(f.ctx, "m/a")
		require.NoError(t, err)
		require.Equal(t, "1", string(value))

		f.Heal()
		f.wait(m, revision)
		time.Sleep(5 * time.Second)
		require.NoError(t, m.Stale())
	})
}

func TestAnUndecodableValueAffectsOnlyItsKey(t *testing.T) {
	withCluster(t, 1, func(t *testing.T, f *fixture) {
		f.do(put("m/a", "one"), put("m/b", "2"))
		m := mirror.NewTyped(f.ctx, f.Store(0), options, mirror.Codec[string, int]{
			EncodeKey: func(key string) ([]byte, error) { return []byte("m/" + key), nil },
			Decode: func(item model.Item) (string, int, error) {
				n, err := strconv.Atoi(string(item.Value))
				return string(item.Key[2:]), n, err
			},
		})
		defer m.Close()
		_, err := m.Get(f.ctx, "a")
		require.ErrorIs(t, err, strconv.ErrSyntax)
		require.ErrorContains(t, err, `"m/a"`)
		s, _ := m.Snapshot(f.ctx)
		var seen []string
		for e, err := range s.All() {
			seen = append(seen, fmt.Sprint(e.Key, " ", e.Value, " ", err != nil))
		}
		require.Equal(t, []string{"a 0 true", "b 2 false"}, seen)

		_, err = m.Wait(f.ctx, f.do(put("m/a", "1")))
		require.NoError(t, err)
		n, err := m.Get(f.ctx, "a")
		require.NoError(t, err)
		require.Equal(t, 1, n)
	})
}

// requireStopped checks that the mirror stops, and that every method then returns the reason.
func (f *fixture) requireStopped(m *rawMirror, reason string) error {
	f.t.Helper()
	_, stopped := m.Wait(f.ctx, 1000)
	require.ErrorContains(f.t, stopped, reason)
	_, err := m.Get(f.ctx, "m/a")
	require.Equal(f.t, stopped, err)
	_, err = m.Sync(f.ctx)
	require.Equal(f.t, stopped, err)
	for _, err := range m.Updates(f.ctx) {
		require.Equal(f.t, stopped, err)
	}
	require.ErrorIs(f.t, m.Stale(), mirror.ErrStale)
	require.ErrorContains(f.t, m.Stale(), reason)
	return stopped
}

func TestAMirrorStopsWithAPermanentError(t *testing.T) {
	withCluster(t, 1, func(t *testing.T, f *fixture) {
		db, revision := f.Store(0), f.do(put("m/a", "1"))
		f.requireStopped(mirror.New(f.ctx, db, mirror.Options{Prefix: []byte("a"), To: []byte("b")}), "found both")
		f.requireStopped(mirror.New(f.ctx, db, mirror.Options{StaleAfter: -1}), "StaleAfter")
		f.requireStopped(mirror.NewTyped(f.ctx, db, options, mirror.Codec[string, []byte]{}), "codec")
		f.requireStopped(f.mirror(f.ClientWith(client.Options{Group: "missing"})), "no such group")

		denied := &proxy{DB: db}
		denied.watchErr.Store(&client.ErrDenied)
		require.ErrorIs(t, f.requireStopped(f.mirror(denied), "denied"), client.ErrDenied)

		restored := &proxy{DB: db}
		m := f.mirror(restored)
		f.wait(m, revision)
		restored.revisionLoss.Store(1)
		f.requireStopped(m, "went back from 1 to 0")

		m = f.mirror(db)
		s := f.wait(m, revision)
		m.Close()
		require.ErrorIs(t, f.requireStopped(m, "closed"), kv.ErrClosed)
		f.requireEqualsStore(s)

		m = f.mirror(db)
		f.wait(m, revision)
		f.Stop(0)
		require.ErrorIs(t, f.requireStopped(m, "closed"), kv.ErrClosed)
	})
}

func TestAWatchBeginsWithTheCurrentValues(t *testing.T) {
	onEveryDB(t, func(t *testing.T, f *fixture, db model.DB) {
		watch := func() func() string {
			pull, stop := iter.Pull2(db.Watch(f.ctx, model.WatchOptions{Prefix: options.Prefix, Initial: true}))
			t.Cleanup(stop)
			return func() string {
				batch, err, _ := pull()
				require.NoError(t, err)
				text := fmt.Sprint(batch.Revision)
				for _, e := range batch.Events {
					text += " " + string(e.Item.Key)
				}
				return text
			}
		}
		require.Equal(t, "0", watch()())
		for _, key := range []string{"m/c", "m/a", "other", "m/b"} { // a page each
			f.do(put(key, strings.Repeat("x", 600<<10)))
		}
		next := watch()
		require.Equal(t, "4 m/a m/b m/c", next())
		f.do(del("m/a"))
		require.Equal(t, "5 m/a", next())

		var ended error
		for _, ended = range db.Watch(f.ctx, model.WatchOptions{Initial: true, Revision: 1}) {
		}
		require.ErrorContains(t, ended, "expected 0 with Initial")
	})
}
