package undo_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/lockqueue"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

// fixture is a cluster in a bubble.
type fixture struct {
	*kvtest.Cluster
	t     *testing.T
	ctx   context.Context
	store *kv.Store
}

func run(t *testing.T, nodes int, configure func(*kv.GroupOptions), test func(*testing.T, *fixture)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, nodes, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			if configure != nil {
				configure(&opts.Groups[0])
			}
		}})
		test(t, &fixture{c, t, t.Context(), c.Store(0)})
	})
}

// shortLog makes a store trim its log soon.
func shortLog(g *kv.GroupOptions) { g.SegmentSize, g.ImageEveryEntries, g.KeepBytes = 1<<16, 20, 1 }

// write runs one transaction of words: "key=value" puts, and "prefix" deletes.
func (f *fixture) write(words string) kv.Revision {
	f.t.Helper()
	var ops []kv.Op
	for word := range strings.FieldsSeq(words) {
		if key, value, put := strings.Cut(word, "="); put {
			ops = append(ops, model.Put([]byte(key), []byte(value)))
		} else {
			ops = append(ops, model.DeletePrefix([]byte(key)))
		}
	}
	result, err := f.store.Txn(f.ctx, model.Do(ops...))
	require.NoError(f.t, err)
	return result.Revision
}

// fill puts n keys with a prefix.
func (f *fixture) fill(prefix string, n int) (last kv.Revision) {
	var words strings.Builder
	for i := range n {
		if fmt.Fprintf(&words, "%s%05d=v ", prefix, i); i%2000 == 1999 || i == n-1 {
			last = f.write(words.String())
			words.Reset()
		}
	}
	return last
}

func (f *fixture) content(prefix string) string {
	f.t.Helper()
	all, err := f.store.Range(f.ctx, kv.RangeOptions{Prefix: []byte(prefix)})
	require.NoError(f.t, err)
	var words []string
	for _, item := range all.Items {
		words = append(words, fmt.Sprintf("%s=%s", item.Key, item.Value))
	}
	return strings.Join(words, " ")
}

// trimLog writes other keys until the log has lost all that it has now.
func (f *fixture) trimLog() {
	log := f.store.Group().Ledger()
	for last := log.Last().Index; log.Base().ID.Index < last; time.Sleep(10 * time.Millisecond) {
		f.write("other=" + strings.Repeat("x", 4000))
	}
}

// undo runs Prefix on "a/", with Overwrite unless OnlyMissing is set, and returns the changes that it reported.
func (f *fixture) undo(opts undo.Options) (undo.Result, string) {
	f.t.Helper()
	var changes []string
	opts.Prefix = []byte("a/")
	opts.Overwrite = !opts.OnlyMissing
	opts.OnChange = func(c undo.Change) error {
		changes = append(changes, fmt.Sprintf("%s:%s", c.Action, c.Key))
		return nil
	}
	result, err := undo.Prefix(f.ctx, f.store, opts)
	require.NoError(f.t, err)
	return result, strings.Join(changes, " ")
}

func TestPrefixReturnsToARevisionWithOrdinaryWrites(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		good := f.write("a/changed=1 a/deleted=1 a/empty= a/same=1 b=1")
		bad := f.write("a/changed=2 a/deleted a/empty a/new=2 b=2")

		result, changes := f.undo(undo.Options{Revision: good, DryRun: true})
		require.Equal(t, "update:a/changed create:a/deleted create:a/empty delete:a/new", changes)
		want := undo.Result{Revision: good, Origin: undo.FromHistory, Before: bad, Unchanged: 1,
			Keys: map[undo.Action]uint64{undo.Create: 2, undo.Update: 1, undo.Delete: 1}}
		require.Equal(t, want, result)
		require.Equal(t, "a/changed=2 a/new=2 a/same=1 b=2", f.content(""))

		result, _ = f.undo(undo.Options{Revision: good})
		require.Equal(t, want, result)
		require.Equal(t, "a/changed=1 a/deleted=1 a/empty= a/same=1 b=2", f.content(""))
		_, changes = f.undo(undo.Options{Revision: good})
		require.Empty(t, changes)
		require.Equal(t, bad+2, f.write("c=1"), "one transaction, and none for the repetition")

		f.undo(undo.Options{Revision: result.Before})
		f.undo(undo.Options{Revision: good, OnlyMissing: true})
		require.Equal(t, "a/changed=2 a/deleted=1 a/empty= a/new=2 a/same=1", f.content("a/"))
	})
}

func TestPrefixReadsTheRetainedLogAndTheArchive(t *testing.T) {
	run(t, 1, shortLog, func(t *testing.T, f *fixture) {
		backups := archive.New(archive.Dir(t.TempDir()), archive.Options{})
		backUp := func() {
			_, err := f.Host(0).Backup(f.ctx, backups, archive.BackupOptions{})
			require.NoError(t, err)
		}
		tooEarly := time.Now()
		time.Sleep(time.Second)
		f.write("a/1=old")
		backUp()
		good := f.write("a/1=1 a/2=2")
		time.Sleep(time.Second)
		goodTime := time.Now()
		time.Sleep(time.Second)
		points := []undo.Options{{Revision: good}, {Time: goodTime}}
		check := func(opts undo.Options, origin undo.Origin) {
			require.NoError(t, f.store.Compact(f.ctx, f.write("a/")))
			opts.Prefix = []byte("a/")
			var result undo.Result
			var err error
			if opts.Revision != 0 {
				result, err = undo.Prefix(f.ctx, f.store, opts)
			} else {
				result, err = undo.Prefix(f.ctx, f.Client(), opts)
			}
			require.NoError(t, err)
			require.Equal(t, []any{good, origin}, []any{result.Revision, result.Origin})
			require.Equal(t, "a/1=1 a/2=2", f.content("a/"))
		}
		for _, opts := range points {
			opts.Archive = backups // which does not reach that far yet
			check(opts, undo.FromLog)
		}
		_, err := undo.Prefix(f.ctx, f.store, undo.Options{All: true, Time: tooEarly})
		require.ErrorIs(t, err, undo.ErrUnavailable, "a time before all writes must not empty the store")

		backUp()
		f.trimLog()
		for _, opts := range points {
			opts.All = true
			_, err := undo.Prefix(f.ctx, f.store, opts)
			require.ErrorIs(t, err, undo.ErrUnavailable)
			opts.All, opts.Archive = false, backups
			check(opts, undo.FromArchive)
		}
	})
}

func TestPrefixReplaysFromASnapshotAndAcrossARaisedRevision(t *testing.T) {
	run(t, 1, shortLog, func(t *testing.T, f *fixture) {
		inSnapshot := f.write("a/1=1")
		f.write("a/1=2")
		f.trimLog()
		floor, err := f.store.RaiseRevision(f.ctx, 0)
		require.NoError(t, err)
		raised := f.write("a/1=3")
		require.NoError(t, f.store.Compact(f.ctx, f.write("a/")))
		for _, point := range []struct {
			revision kv.Revision
			content  string
		}{{raised, "a/1=3"}, {inSnapshot, "a/1=1"}} {
			result, _ := f.undo(undo.Options{Revision: point.revision})
			require.Equal(t, undo.FromLog, result.Origin)
			require.Equal(t, point.content, f.content("a/"))
		}
		_, err = undo.Prefix(f.ctx, f.store, undo.Options{All: true, Revision: floor - 1})
		require.ErrorIs(t, err, undo.ErrUnavailable, "the store skipped that revision")
		_, err = undo.Prefix(f.ctx, f.store, undo.Options{All: true, Revision: 2 * floor})
		require.ErrorIs(t, err, kv.ErrFutureRevision)
	})
}

func TestPrefixKeepsLiveLeasesAndLeavesLocksAlone(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		put := func(key []byte, id kv.LeaseID) kv.Revision {
			revision, err := f.store.PutWith(f.ctx, key, nil, kv.PutOptions{Lease: id})
			require.NoError(t, err)
			return revision
		}
		require.NoError(t, errors.Join(f.store.GrantID(f.ctx, 1, time.Hour), f.store.GrantID(f.ctx, 2, time.Second)))
		lock := lockqueue.Named("a/lock")
		put(lock.Key(1, 1), 1)
		put([]byte("a/alive"), 1)
		good := put([]byte("a/ended"), 2)
		time.Sleep(2 * time.Second)
		f.write("a/")
		put(lock.EtcdKey(1), 1)

		result, _ := f.undo(undo.Options{Revision: good})
		require.Equal(t, map[undo.Action]uint64{undo.Create: 1, undo.SkipLeaseEnded: 1, undo.SkipLock: 2}, result.Keys)
		f.undo(undo.Options{Revision: good, DetachEnded: true})
		require.Equal(t, "a/alive= a/ended= a/lock/1=", f.content("a/"))
		require.NoError(t, f.store.Revoke(f.ctx, 1))
		require.Equal(t, "a/ended=", f.content("a/"))
	})
}

// Without the marker, a successor would not wait for the running leader.
func TestPrefixLeavesALeadersMarkerAlone(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		good, err := f.store.Put(f.ctx, []byte("a/key"), nil)
		require.NoError(t, err)
		_, err = f.store.Put(f.ctx, lockqueue.Named("a/boss").Marker(), []byte("2 10s"))
		require.NoError(t, err)
		result, _ := f.undo(undo.Options{Revision: good})
		require.Equal(t, map[undo.Action]uint64{undo.SkipLock: 1}, result.Keys)
		require.Equal(t, "a/boss/~running=2 10s a/key=", f.content("a/"))
	})
}

// A skipped key is reported before the first write, which lets a test act between the two phases.
func TestPrefixYieldsToWhatHappensDuringTheUndo(t *testing.T) {
	run(t, 1, nil, func(t *testing.T, f *fixture) {
		for id, key := range map[kv.LeaseID]string{1: "a/lock/1", 2: "a/leased"} {
			require.NoError(t, f.store.GrantID(f.ctx, id, time.Hour))
			_, err := f.store.PutWith(f.ctx, []byte(key), nil, kv.PutOptions{Lease: id})
			require.NoError(t, err)
		}
		good := f.write("a/1=old a/2=old a/3=old a/4=old")
		f.write("a/1 a/2 a/l a/3=bad a/4=bad a/5=bad")
		interfere := func(c undo.Change) error {
			if c.Action != undo.SkipLock {
				return nil
			}
			require.NoError(t, f.store.Compact(f.ctx, f.write("a/1=new a/2=old a/3=new a/5=new")))
			return f.store.Revoke(f.ctx, 2)
		}
		opts := undo.Options{All: true, Revision: good, Overwrite: true, OnChange: interfere}
		result, err := undo.Prefix(f.ctx, f.store, opts)
		require.NoError(t, err)
		require.Equal(t, "a/1=new a/2=old a/3=new a/4=old a/5=new", f.content(""))
		require.Equal(t, map[undo.Action]uint64{
			undo.SkipConflict: 3, undo.Create: 1, undo.Update: 1, undo.SkipLeaseEnded: 1, undo.SkipLock: 1,
		}, result.Keys)
	})
}

func TestLargeUndoStaysWithinAQuotaAndSurvivesAFailover(t *testing.T) {
	run(t, 3, nil, func(t *testing.T, f *fixture) {
		const keys = 4500 // more than a transaction
		f.store = f.Store(1)
		_, err := f.store.ChangeAccess(f.ctx, 0, access.SetQuota(access.Quota{Prefix: []byte("a/"), MaxKeys: keys}))
		require.NoError(t, err)
		good, want := f.fill("a/a", keys), f.content("")
		f.write("a/")
		f.fill("a/b", keys)
		isolated := false
		result, err := undo.Prefix(f.ctx, f.Client(),
			undo.Options{All: true, Revision: good, Overwrite: true, OnChange: func(undo.Change) error {
				if !isolated {
					isolated = true
					f.Isolate(0) // The leader takes the next transaction, and can't commit it.
				}
				return nil
			}})
		require.NoError(t, err)
		require.Equal(t, map[undo.Action]uint64{undo.Create: keys, undo.Delete: keys}, result.Keys)
		require.True(t, want == f.content(""))
	})
}

func TestPrefixRestoresTheLargestItem(t *testing.T) {
	run(t, 1, func(g *kv.GroupOptions) { g.SegmentSize = 16 << 20 }, func(t *testing.T, f *fixture) {
		key, value := []byte(strings.Repeat("k", kvlimit.MaxKeyBytes)), make([]byte, kvlimit.MaxValueBytes)
		good, err := f.store.Put(f.ctx, key, value)
		require.NoError(t, err)
		f.write("k")
		_, err = undo.Prefix(f.ctx, f.store, undo.Options{All: true, Revision: good})
		require.NoError(t, err)
		item, err := f.store.Get(f.ctx, key)
		require.NoError(t, err)
		require.Equal(t, len(value), len(item.Value))
	})
}

func TestOptionsNeedKeysAndAPointInThePast(t *testing.T) {
	for want, opts := range map[string]undo.Options{
		"either a prefix or all":      {Revision: 1},
		"prefix or all keys":          {Revision: 1, All: true, Prefix: []byte("a")},
		"either a revision or a time": {All: true},
		"a time to return to":         {All: true, Revision: 1, Time: time.Unix(1, 0)},
		"Prefix or Prefixes":          {Revision: 1, Prefix: []byte("a"), Prefixes: [][]byte{[]byte("b")}},
		"an empty prefix":             {Revision: 1, Prefixes: [][]byte{nil}},
		"at most 256":                 {Revision: 1, Prefixes: make([][]byte, 257)},
		"only missing keys":           {Revision: 1, All: true, OnlyMissing: true, Overwrite: true},
		"a time and an archive":       {Revision: 1, All: true, FormerStore: true},
		"a time in the past":          {All: true, Time: time.Now().Add(time.Hour)},
	} {
		require.ErrorContains(t, opts.Validate(), want)
	}
}
