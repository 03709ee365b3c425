package space_test

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/store/history"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

// smallMemory leaves 14 MiB of heap, of which 7 MiB are for data. A higher GOGC needs more memory for garbage.
var smallMemory = (16 << 20) * (100 + max(memlimit.Find(1).GCPercent, 100)) / 100

var memoryValue = make([]byte, 60<<10)

func memoryKey(i int) []byte { return fmt.Appendf(nil, "key/%04d", i) }

// fillMemory adds keys until one is refused, and returns how many there are.
func fillMemory(t *testing.T, db model.DB) (keys int) {
	t.Helper()
	for ; keys < 200; keys++ {
		err := kv.Update(t.Context(), db, func(tx *kv.Tx) error {
			tx.Put(memoryKey(keys), memoryValue)
			return nil
		})
		if err != nil {
			require.ErrorIs(t, err, kv.ErrQuota)
			require.NotErrorIs(t, err, kv.ErrUncertain)
			require.ErrorContains(t, err, "kv.Pebble")
			require.False(t, once.RefusesEveryAttempt(err), "an earlier attempt may have been proposed")
			_, err = db.Get(t.Context(), memoryKey(keys))
			require.ErrorIs(t, err, kv.ErrNotFound)
			return keys
		}
	}
	require.Fail(t, "nothing was refused")
	return keys
}

func reportsProblem(h *kv.Host, code string) bool {
	return slices.ContainsFunc(h.Problems(), func(p kv.Problem) bool { return p.Code == code })
}

func openSmall(t *testing.T, opts kv.Options) *kv.Store {
	t.Helper()
	opts.MemoryLimit, opts.Logger = smallMemory, slog.New(slog.DiscardHandler)
	db, err := kv.Open(opts)
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func TestAStoreThatFillsItsMemoryRefusesOnlyGrowth(t *testing.T) {
	t.Parallel()
	ctx, opts := t.Context(), kv.Options{Dir: t.TempDir(), Groups: []kv.GroupOptions{kv.StoreGroup(2, "other")}}
	opts.GroupOptions.ImageEveryBytes = 4 << 20
	db := openSmall(t, opts)
	keys := fillMemory(t, db)
	require.Greater(t, keys, 100)
	require.True(t, reportsProblem(db.Host(), "memory_full"))
	require.NoError(t, db.Host().Ready())
	_, err := db.Host().Store("other").Put(ctx, memoryKey(0), nil)
	require.ErrorIs(t, err, kv.ErrQuota, "the stores share the limit")

	for i := range 200 { // more than the whole capacity in history
		_, err = db.Put(ctx, memoryKey(i%keys), memoryValue)
		require.NoError(t, err)
	}
	_, err = db.Txn(ctx, model.Do(model.Delete(memoryKey(0)), model.Put(memoryKey(keys), memoryValue)))
	require.NoError(t, err, "a move adds nothing")
	_, err = db.Put(ctx, []byte("@consumers/jobs@mail/offset"), []byte("{}"))
	require.NoError(t, err)
	require.NoError(t, db.GrantID(ctx, 7, time.Minute))
	require.NoError(t, db.KeepAlive(ctx, 7))

	require.NoError(t, db.Close())
	db = openSmall(t, opts)
	_, err = db.Get(ctx, memoryKey(1))
	require.NoError(t, err)
	_, err = db.Put(ctx, memoryKey(0), memoryValue)
	require.ErrorIs(t, err, kv.ErrQuota)

	_, err = db.DeleteRange(ctx, memoryKey(1), memoryKey(7))
	require.NoError(t, err)
	require.True(t, reportsProblem(db.Host(), "memory_low"))
	_, err = db.Put(ctx, []byte("@consumers/jobs@mail/work/body/1"), memoryValue)
	require.ErrorIs(t, err, kv.ErrQuota, "copies of messages leave the last memory to others")
	_, err = db.Put(ctx, memoryKey(0), memoryValue)
	require.NoError(t, err)

	require.NoError(t, db.Close())
	opts.Engine = kv.Pebble
	db = openSmall(t, opts)
	item, err := db.Get(ctx, memoryKey(keys))
	require.NoError(t, err)
	require.Equal(t, memoryValue, item.Value)
	for i := range 50 {
		_, err = db.Put(ctx, memoryKey(1000+i), memoryValue)
		require.NoError(t, err)
	}
	require.False(t, reportsProblem(db.Host(), "memory_low"))
}

func TestStreamsAndLeasesDoNotOutgrowTheMemory(t *testing.T) {
	t.Parallel()
	for _, engine := range []kv.EngineKind{kv.BTree, kv.Pebble} {
		c := kvtest.NewWith(t, 2, kvtest.Options{Engine: engine, Configure: func(_ int, opts *kv.HostOptions) {
			opts.MemoryLimit = smallMemory
			opts.Node.ElectionTimeout = 10 * time.Second // A busy machine must not cost the leader.
		}})
		ctx, db := t.Context(), c.Store(1-c.Leader())
		change := func(round int, op func(stream string) model.Op) error {
			ops := make([]model.Op, 1000)
			for i := range ops {
				ops[i] = op(fmt.Sprint(round, "/", i))
			}
			_, err := db.Txn(ctx, model.Do(ops...))
			return err
		}
		var err error
		for round := 0; err == nil && round < 15; round++ {
			err = change(round, func(stream string) model.Op { return model.SetRetention(stream, model.Retention{}) })
		}
		require.ErrorIs(t, err, kv.ErrQuota)
		require.ErrorContains(t, db.GrantID(ctx, 1, time.Hour), "no memory for more leases or streams")
		require.NoError(t, db.GrantID(ctx, 2, once.TTL), "a client needs a session to delete")
		_, err = db.Txn(ctx, model.Do(model.Append("0/0", nil)))
		require.NoError(t, err)

		ctx, cancel := context.WithTimeout(ctx, 10*time.Minute) // The follower needs a long session for that.
		defer cancel()
		for round := range 3 {
			require.NoError(t, change(round, model.DeleteStream))
		}
		require.Eventually(t, func() bool { return db.GrantID(ctx, 1, time.Hour) == nil }, time.Minute, time.Millisecond)
	}
}

func TestHistoryThatWasAskedForIsKeptWhenMemoryIsFull(t *testing.T) {
	t.Parallel()
	ctx, db := t.Context(), openSmall(t, kv.Options{Dir: t.TempDir(), KeepHistory: -1})
	var last kv.Revision
	for {
		revision, err := db.Put(ctx, memoryKey(0), memoryValue)
		if err != nil {
			require.ErrorIs(t, err, kv.ErrQuota)
			require.ErrorContains(t, err, "compact")
			break
		}
		last = revision
		require.Less(t, last, kv.Revision(200))
	}
	_, err := db.GetWith(ctx, memoryKey(0), kv.GetOptions{Revision: 1})
	require.NoError(t, err)
	require.NoError(t, db.Compact(ctx, last))
	_, err = db.Put(ctx, memoryKey(0), memoryValue)
	require.NoError(t, err)
}

func TestEveryMemberRespectsTheMemoryOfAFollower(t *testing.T) {
	t.Parallel()
	engine := kv.BTree
	c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(i int, opts *kv.HostOptions) {
		opts.MemoryLimit = -1
		if i == 2 {
			opts.MemoryLimit, opts.Engine = smallMemory, engine
		}
	}})
	c.SetLeader(0)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	keys := fillMemory(t, c.Store(1))
	for _, db := range []model.DB{c.Store(0), c.Store(2), c.Client()} {
		_, err := db.Put(ctx, memoryKey(keys), memoryValue)
		require.ErrorIs(t, err, kv.ErrQuota)
		require.ErrorContains(t, err, "node n3 ")
		require.False(t, once.RefusesEveryAttempt(err))
	}
	for i := range 60 {
		_, err := c.Store(0).Put(ctx, memoryKey(i), memoryValue)
		require.NoError(t, err)
	}
	status, err := c.Store(0).Status(ctx)
	require.NoError(t, err)
	require.Positive(t, status.Compacted, "the follower has the history compacted")

	c.Stop(2)
	_, err = c.Store(0).Put(ctx, memoryKey(keys), memoryValue)
	require.ErrorIs(t, err, kv.ErrQuota, "the follower would have to catch up")
	engine = kv.Pebble
	c.Restart(2)
	for err != nil {
		require.ErrorIs(t, err, kv.ErrQuota)
		require.NoError(t, ctx.Err())
		_, err = c.Store(0).Put(ctx, memoryKey(keys), memoryValue)
	}
}

func TestAMemberThatFailsBeforeItsHistoryIsCompactedDoesNotStopWrites(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), kvtest.New(t, 3)
		c.SetLeader(0)
		db := c.Store(0)
		_, err := db.Put(ctx, memoryKey(0), memoryValue)
		require.NoError(t, err)
		self, _ := bridge.Group(c.Store(2).Group()).Self()
		c.Crash(2)
		const noPutsThenNoGrowth = 3 | 2<<8 // its last record
		record := kvmachine.AppendSettings(nil, history.MemoryRecord+string(self.ID),
			kvmachine.MemberSettings{Bytes: noPutsThenNoGrowth})
		_, err = db.Group().Append(ctx, node.AppendOptions{}, record)
		require.NoError(t, err)
		time.Sleep(time.Second)

		began := time.Now()
		_, err = db.Put(ctx, memoryKey(0), memoryValue)
		require.NoError(t, err)
		require.Greater(t, time.Since(began), 5*time.Second, "a member that runs has time to compact")
		_, err = db.Put(ctx, memoryKey(1), memoryValue)
		require.ErrorIs(t, err, kv.ErrQuota, "its lack of room for data remains")
	})
}

func TestOnlyAFullMemberThatHasLeftWithoutAVoteIsDisregarded(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		spares  int
		stop    func(*kvtest.Cluster, int)
		refusal error
	}{
		"it has left":          {1, (*kvtest.Cluster).Stop, nil},
		"it has failed":        {1, (*kvtest.Cluster).Crash, kv.ErrQuota},
		"it has kept its vote": {0, (*kvtest.Cluster).Stop, kv.ErrQuota},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := kvtest.NewWith(t, 3, kvtest.Options{Voters: 3, Configure: func(i int, opts *kv.HostOptions) {
				opts.MemoryLimit = -1
				if i == 2 {
					opts.MemoryLimit = smallMemory
				}
			}})
			if test.spares > 0 {
				c.AddReplicas(test.spares)
			}
			db := c.Store(0)
			fillMemory(t, c.Store(2))
			time.Sleep(2 * time.Second)

			test.stop(c, 2)
			time.Sleep(30 * time.Second)
			_, err := db.Put(t.Context(), []byte("more"), memoryValue)
			require.ErrorIs(t, err, test.refusal, name)

			c.Restart(2)
			time.Sleep(10 * time.Second)
			_, err = db.Put(t.Context(), []byte("even more"), memoryValue)
			require.ErrorIs(t, err, kv.ErrQuota, "%s, and is back", name)
		})
	}
}

// Not parallel, because it sets the limit of the whole process.
func TestStoresOnBothEnginesShareTheLimitOfTheProcess(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(96 << 20))
	synctest.Test(t, func(t *testing.T) {
		open := func(engine kv.EngineKind) *kvtest.Cluster {
			return kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
				opts.Engine = engine
			}})
		}
		mebibytes := func(c *kvtest.Cluster, metric string) float64 {
			time.Sleep(3 * time.Second)
			registry := prometheus.NewRegistry()
			registry.MustRegister(c.Host(0).Collector())
			families, err := registry.Gather()
			require.NoError(t, err)
			for _, family := range families {
				if family.GetName() == metric {
					return family.GetMetric()[0].GetGauge().GetValue() / (1 << 20)
				}
			}
			require.Fail(t, "no metric "+metric)
			return 0
		}
		const used, allowed = "ledgerkv_memory_data_bytes", "ledgerkv_memory_data_limit_bytes"
		laterShare, taken, excess := 2.0/3, 8.0, 10.0
		if memlimit.OfPebble(0, 1).Outside > 0 {
			// With cgo, the first store leaves more free memory, since it claims half as much. Its blocks and memtables
			// don't count against GOMEMLIMIT.
			laterShare, taken, excess = 5.0/6, 2.5, 13
		}
		tree := open(kv.BTree)
		alone := mebibytes(tree, allowed)
		first, second := open(kv.Pebble), open(kv.Pebble)
		require.Less(t, mebibytes(second, used), mebibytes(first, used)*laterShare)
		require.InDelta(t, alone, mebibytes(tree, allowed), 1, "empty caches take nothing")

		for i := range 50 {
			_, err := first.Store(0).Put(t.Context(), memoryKey(i), memoryValue)
			require.NoError(t, err)
		}
		require.Less(t, mebibytes(tree, allowed), alone-taken)
		first.Stop(0)
		require.InDelta(t, alone, mebibytes(tree, allowed), 1, "a closed store returns its share")

		// The B-tree's data comes first this time, and the caches would fill beside it.
		budget, data := memlimit.BudgetFor(0), int64(alone+excess)<<20
		budget.AddData(data, 0)
		var err error
		for i := 0; i < 50 && err == nil; i++ {
			_, err = second.Store(0).Put(t.Context(), memoryKey(i), memoryValue)
		}
		_, deleteErr := second.Store(0).DeleteRange(t.Context(), memoryKey(0), memoryKey(1))
		budget.AddData(-data, 0)
		require.ErrorIs(t, err, kv.ErrQuota)
		require.ErrorContains(t, err, "btree stores in its process")
		require.NoError(t, deleteErr)
		_, err = second.Store(0).Put(t.Context(), memoryKey(50), memoryValue)
		require.NoError(t, err)
	})
}

// Not parallel, because it sets the limit of the whole process.
func TestANodeWarnsWhenItsProgramFillsTheMemory(t *testing.T) {
	unlimited := debug.SetMemoryLimit(-1)
	defer debug.SetMemoryLimit(unlimited)
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 1)
		own := make([]byte, 512<<20) // It is never written, so it takes no real memory.
		runtime.GC()
		debug.SetMemoryLimit(memlimit.LiveHeap() / 100 * 108)
		time.Sleep(2 * memlimit.Interval)
		require.True(t, reportsProblem(c.Host(0), "memory_low"))

		runtime.KeepAlive(own)
		debug.SetMemoryLimit(unlimited)
		debug.FreeOSMemory()
		time.Sleep(2 * memlimit.Interval)
		require.False(t, reportsProblem(c.Host(0), "memory_low"))
	})
}

// overflowLog keeps the attributes of the first warning that the stores need more memory.
type overflowLog struct {
	slog.Handler
	first *atomic.Pointer[map[string]int64]
}

func (l overflowLog) Enabled(context.Context, slog.Level) bool { return true }
func (l overflowLog) WithAttrs([]slog.Attr) slog.Handler       { return l }

func (l overflowLog) Handle(_ context.Context, r slog.Record) error {
	if strings.HasPrefix(r.Message, "the stores need") {
		attributes := map[string]int64{}
		for a := range r.Attrs {
			attributes[a.Key] = a.Value.Int64()
		}
		l.first.CompareAndSwap(nil, &attributes)
	}
	return nil
}

func TestOpenSaysHowMuchMemoryAStoreNeeds(t *testing.T) {
	t.Parallel()
	const keys = 400
	dir := t.TempDir()
	run := func(limit int64, do func(*kv.Store)) (warning *map[string]int64) {
		log := overflowLog{slog.DiscardHandler, new(atomic.Pointer[map[string]int64])}
		db, err := kv.Open(kv.Options{Dir: dir, MemoryLimit: limit, Logger: slog.New(log)})
		require.NoError(t, err)
		do(db)
		require.NoError(t, db.Close())
		return log.first.Load()
	}
	require.Nil(t, run(-1, func(db *kv.Store) {
		for i := range keys {
			_, err := db.Put(t.Context(), memoryKey(i), memoryValue)
			require.NoError(t, err)
		}
	}))
	require.NotNil(t, run(smallMemory, func(db *kv.Store) {
		_, err := db.Get(t.Context(), memoryKey(keys-1))
		require.NoError(t, err, "a store that is too large can still be read")
		export, err := bridge.Group(db.Group()).Export(t.Context())
		require.NoError(t, err)
		defer export.Close()
		reader, err := export.NewSnapshot(t.Context())
		require.NoError(t, err)
		require.NoError(t, reader.Close())
	}), "from the log")

	warning := run(smallMemory, func(*kv.Store) {})
	require.NotNil(t, warning, "from the snapshot")
	require.InEpsilon(t, keys*len(memoryValue), (*warning)["needed_bytes"], 0.25)
	require.Nil(t, run((*warning)["suggested_memory_limit"], func(db *kv.Store) {
		_, err := db.Put(t.Context(), memoryKey(keys), memoryValue)
		require.NoError(t, err)
	}))
}

func TestValuesAsLargeAsTheRoomForHistoryCanBeReplaced(t *testing.T) {
	t.Parallel()
	db, value := openSmall(t, kv.Options{Dir: t.TempDir()}), make([]byte, 3<<20)
	for i := range 9 {
		_, err := db.Put(t.Context(), memoryKey(i%3), value)
		require.NoError(t, err)
	}
}
