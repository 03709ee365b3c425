package inspect

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/lockqueue"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// shortPages is a store with sorted items that returns a few at a time.
type shortPages struct {
	items []model.Item
	page  int
	// valueBytes is the size of all values that were returned.
	valueBytes int
}

func newShortPages(items []model.Item, page int) *shortPages {
	slices.SortFunc(items, func(a, b model.Item) int { return bytes.Compare(a.Key, b.Key) })
	items = slices.CompactFunc(items, func(a, b model.Item) bool { return bytes.Equal(a.Key, b.Key) })
	return &shortPages{items: items, page: page}
}

func (s *shortPages) Range(_ context.Context, opts model.RangeOptions) (model.RangeResult, error) {
	out := model.RangeResult{Revision: 7}
	from, to := opts.Bounds()
	i, _ := slices.BinarySearchFunc(s.items, from, func(a model.Item, key []byte) int { return bytes.Compare(a.Key, key) })
	for _, item := range s.items[i:] {
		if to != nil && bytes.Compare(item.Key, to) >= 0 {
			break
		}
		if out.More = len(out.Items) == s.page; out.More {
			break
		}
		if opts.KeysOnly {
			item.Value = nil
		}
		out.Items, s.valueBytes = append(out.Items, item), s.valueBytes+len(item.Value)
	}
	return out, nil
}

func TestUsageEqualsAPlainCount(t *testing.T) {
	for seed := range uint64(60) {
		random := rand.New(rand.NewPCG(seed, 0))
		items := make([]model.Item, 300)
		for i := range items {
			for range 1 + random.IntN(7) {
				items[i].Key = append(items[i].Key, "/ab.\xff"[random.IntN(5)])
			}
			items[i].Value = make([]byte, random.IntN(50))
		}
		store := newShortPages(items, 1+random.IntN(60))
		args := rpc.UsageArgs{Prefix: []byte([]string{"", "a", "/", "\xff"}[random.IntN(4)]), Depth: 1 + random.IntN(3),
			Delimiter: []byte([]string{"/", "//", "ab"}[random.IntN(3)]), Limit: 1 + random.IntN(8), ByKeys: seed%2 == 0}

		want, rows := rpc.UsageResult{Revision: 7}, map[string]rpc.UsageRow{}
		for _, item := range store.items {
			if rest, ok := bytes.CutPrefix(item.Key, args.Prefix); ok {
				parts, size := bytes.SplitAfter(rest, args.Delimiter), uint64(len(item.Key)+len(item.Value))
				name := string(args.Prefix) + string(bytes.Join(parts[:min(len(parts), args.Depth)], nil))
				rows[name] = rpc.UsageRow{Prefix: []byte(name), IsKey: len(parts) <= args.Depth,
					Keys: rows[name].Keys + 1, Bytes: rows[name].Bytes + size}
				want.Keys, want.Bytes = want.Keys+1, want.Bytes+size
			}
		}
		for _, row := range rows {
			want.Rows = append(want.Rows, row)
		}
		want.Rows = largest(want.Rows, &args)

		got, err := Usage(args, func(a *rpc.UsageArgs) (*rpc.UsageResult, error) {
			require.NoError(t, ValidateUsage(a))
			require.Equal(t, len(a.From) > 0, a.Revision == 7, "later pages are read at the first one's revision")
			page, err := UsagePage(t.Context(), store, a)
			require.LessOrEqual(t, len(page.Rows), a.Limit+2)
			return page, err
		}, func(uint64, uint64) {})
		require.NoError(t, err)
		require.Equal(t, want, got, "seed %d", seed)
	}
}

func TestABusyKeyStandsOutAmongMany(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a Activity
		require.False(t, a.Sampling())
		var results [maxWindows]*rpc.BusiestResult
		var windows sync.WaitGroup
		for i, group := range [maxWindows]string{"kv", "x", "x", "x"} {
			windows.Go(func() { results[i], _ = a.Sample(t.Context(), group, time.Second, nil) })
		}
		synctest.Wait()
		_, err := a.Sample(t.Context(), "kv", time.Second, nil)
		require.ErrorContains(t, err, "already counting")

		const requests, every = 50_000, 100
		for i := range requests {
			key := fmt.Append(nil, "cold", i)
			if i%every == 0 {
				key = []byte("hot")
			}
			txn := model.If(model.Version(key).Equals(0)).Then(model.Put(key, nil)).Else(model.Get(key))
			a.Count("kv", rpc.Client{Address: fmt.Sprint("10.0.0.1:", i)}, true, AppendTxn(nil, &txn))
		}
		a.mu.Lock()
		require.LessOrEqual(t, len(a.windows[0].writes.keys.counters), maxCounters)
		a.mu.Unlock()
		windows.Wait()
		require.False(t, a.Sampling())

		for _, traffic := range []rpc.Traffic{results[0].Reads, results[0].Writes} {
			hot := traffic.Keys[0]
			require.Equal(t, "hot", hot.Name)
			require.LessOrEqual(t, hot.Count, uint64(requests/every), "a request counts once for a key")
			require.GreaterOrEqual(t, hot.Count+traffic.KeyError, uint64(requests/every))
			require.LessOrEqual(t, traffic.KeyError, uint64(requests/MaxRows))
		}
		require.Equal(t, []rpc.ClientCount{{Client: rpc.Client{Address: "10.0.0.1"}, Count: requests}}, results[0].Writes.Clients)
		require.Zero(t, results[1].Writes.Requests, "another group")
	})
}

func TestLocksComeInBoundedPages(t *testing.T) {
	var items []model.Item
	add := func(key []byte, lease model.LeaseID, version uint64) {
		items = append(items, model.Item{Key: key, Lease: lease, Version: version, CreateRevision: model.Revision(len(items) + 1)})
	}
	for lease := model.LeaseID(maxWaiters + 5); lease > 0; lease-- {
		add(lockqueue.Named("a").Key(lease, 1), lease, 1)
	}
	add(lockqueue.Named("a/b").EtcdKey(5), 5, 1)
	add(lockqueue.Named("hidden").EtcdKey(5), 5, 1)
	add([]byte("data/abcdef123456"), 5, 1)
	add([]byte("resumed/abcdef123456"), 5, 2)
	store := newShortPages(items, 10)
	leased := func(yield func(model.LeaseID, []byte) bool) {
		for _, item := range slices.Backward(store.items) {
			if !yield(item.Lease, item.Key) {
				return
			}
		}
	}
	var got []string
	for args, more := (rpc.LocksArgs{Limit: 1}), true; more; {
		page, err := ListLocks(t.Context(), store, leased, func(q lockqueue.Queue) bool { return q != "hidden/" }, &args)
		require.NoError(t, err)
		require.Len(t, page.Locks, 1)
		l := page.Locks[0]
		got = append(got, fmt.Sprintf("%s: %d of %d, held by %d", l.Name, len(l.Waiters), l.Total, l.Waiters[0].Lease))
		args.After, more = page.Next, page.More
	}
	require.Equal(t, "a: 100 of 105, held by 105; a/b: 1 of 1, held by 5; resumed: 1 of 1, held by 5", strings.Join(got, "; "))
}

func TestLargeValuesDoNotMakeARequestForLocksExpensive(t *testing.T) {
	var items []model.Item
	value := make([]byte, locksPageBytes)
	for _, name := range []string{"a", "b", "c"} {
		items = append(items, model.Item{Key: lockqueue.Named(name).EtcdKey(5), Value: value, Lease: 5, CreateRevision: 1})
	}
	store := newShortPages(items, 10)
	for key, lease := range map[string]uint64{"a/4": 0, "a/5": 5} {
		waiter, err := ReadWaiter(t.Context(), store, []byte(key))
		require.NoError(t, err)
		require.Equal(t, lease, waiter.Lease)
	}
	require.Zero(t, store.valueBytes)

	leased := func(yield func(model.LeaseID, []byte) bool) {
		for _, item := range items {
			if !yield(item.Lease, item.Key) {
				return
			}
		}
	}
	page, err := ListLocks(t.Context(), store, leased, func(lockqueue.Queue) bool { return true }, &rpc.LocksArgs{})
	require.NoError(t, err)
	require.True(t, page.More)
	require.Len(t, page.Locks[0].Waiters[0].Value, maxValueBytes)
	require.Equal(t, len(value), store.valueBytes)
}

func TestHoldersKeepWhatIsRenewed(t *testing.T) {
	var h Holders
	client, place := rpc.Client{Port: "etcd"}, session.Place{Token: 3, Requested: time.Hour}
	h.NotePlaces("kv", 1, place)
	for id := range model.LeaseID(3 * generationSize) {
		if h.NoteClient("kv", id+2, client); id%1000 == 0 {
			h.NoteClient("kv", 1, client)
		}
	}
	require.LessOrEqual(t, len(h.current)+len(h.previous), 2*generationSize)
	renewed, forgotten := rpc.Waiter{Lease: 1, Token: 3}, rpc.Waiter{Lease: 2}
	h.Describe("kv", &renewed)
	h.Describe("kv", &forgotten)
	require.Equal(t, client, renewed.Client)
	require.GreaterOrEqual(t, time.Since(renewed.Requested), time.Hour)
	require.Zero(t, forgotten.Client)
}

func TestAgesErrOnTheSideOfKeeping(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a Ages
		const seconds = 30_000
		for revision := range uint64(seconds) {
			a.Note(revision)
			time.Sleep(time.Second)
		}
		require.Less(t, len(a.samples), 1500)
		for age := uint64(1); age <= seconds; age += 1 + age/10 {
			got := a.At(time.Duration(age) * time.Second).Revision
			require.LessOrEqual(t, got, seconds-age)
			require.GreaterOrEqual(t, got+1+age/ageResolution, seconds-age)
		}
		require.Equal(t, rpc.RevisionAtResult{Known: seconds * time.Second}, a.At(2*seconds*time.Second))
	})
}
