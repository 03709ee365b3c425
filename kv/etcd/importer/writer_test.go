package importer

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func contentOf(t *testing.T, revision int64, items ...*mvccpb.KeyValue) *content {
	c, err := newContent()
	require.NoError(t, err)
	t.Cleanup(c.close)
	c.revision, c.history.runBytes = revision, 10_000
	for _, item := range items {
		put, err := c.spool(item)
		require.NoError(t, err)
		require.NoError(t, c.add(put))
	}
	return c
}

func copyContent(t *testing.T, c *content, store Store, opts Options) error {
	return withWriter(t.Context(), store, opts, func(ctx context.Context, w *writer) error { return w.copy(ctx, c) })
}

func TestImportContinuesAboveEtcdsRevision(t *testing.T) {
	const ahead = 8_000_000_000_000_000 // of every clock
	for _, canRaise := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			client := kvtest.New(t, 1).Client()
			var store Store = client
			if !canRaise {
				store = struct{ Store }{store}
			}
			c := contentOf(t, ahead, &mvccpb.KeyValue{Key: []byte("a"), CreateRevision: 2, ModRevision: 3, Lease: 7})
			c.leases[7] = time.Hour
			var warning error
			require.NoError(t, copyContent(t, c, store, Options{Warn: func(err error) { warning = err }}))
			item, err := client.Get(t.Context(), []byte("a"))
			require.NoError(t, err)
			require.Equal(t, model.LeaseID(7), item.Lease)
			require.Equal(t, item.CreateRevision+1, item.ModRevision)
			require.Equal(t, canRaise, item.CreateRevision > ahead)
			require.Equal(t, canRaise, warning == nil, warning)
		})
	}
}

func TestImportWritesInBatchesAndKeepsTheOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys = 5000
		revisions := rand.New(rand.NewPCG(1, 2)).Perm(2 * keys)
		var items []*mvccpb.KeyValue
		for i := range keys {
			a, b := int64(revisions[2*i]+1), int64(revisions[2*i+1]+1)
			key := fmt.Appendf(nil, "%04d", i)
			items = append(items, &mvccpb.KeyValue{Key: key, Value: key, CreateRevision: min(a, b), ModRevision: max(a, b)})
		}
		c := kvtest.New(t, 1)
		before := c.Store(0).Group().Applied()
		var progress []float64
		opts := Options{Progress: func(done float64) { progress = append(progress, done) }}
		require.NoError(t, copyContent(t, contentOf(t, 2*keys, items...), c.Client(), opts))
		require.Less(t, int(c.Store(0).Group().Applied()-before), 15, "log entries")
		require.True(t, slices.IsSortedFunc(progress, cmp.Compare) && progress[len(progress)-1] == 1, progress)

		all, err := c.Store(0).Range(t.Context(), kv.RangeOptions{})
		require.NoError(t, err)
		require.Len(t, all.Items, keys)
		offset := int64(all.Revision) - 2*keys
		for i, item := range all.Items {
			require.Equal(t, items[i].Value, item.Value)
			require.Equal(t, items[i].CreateRevision+offset, int64(item.CreateRevision))
			require.Equal(t, items[i].ModRevision+offset, int64(item.ModRevision))
		}
	})
}

func TestAnImportWarnsOfAValueThatExceedsTheEtcdPortsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			opts.Groups[0].SegmentSize = 8 << 20
		}})
		large := &mvccpb.KeyValue{Key: []byte("k"), Value: make([]byte, 1_600_000), CreateRevision: 2, ModRevision: 2}
		var r report
		require.NoError(t, copyContent(t, contentOf(t, 2, large), c.Store(0), r.options()))
		require.Contains(t, r.warnings, "--etcd-max-request-bytes 1601025")
	})
}

type brokenGrants struct{ Store }

func (brokenGrants) GrantID(context.Context, model.LeaseID, time.Duration) error { panic("broken") }

func TestAPanicOfTheProgramIsTheErrorOfTheImport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := kvtest.New(t, 1).Client()
		c := contentOf(t, 2, &mvccpb.KeyValue{Key: []byte("k"), CreateRevision: 2, ModRevision: 2, Version: 1})
		err := copyContent(t, c, client, Options{Progress: func(float64) { panic("broken") }})
		require.ErrorContains(t, err, "panic: broken")
		err = withWriter(t.Context(), brokenGrants{client}, Options{}, func(ctx context.Context, w *writer) error {
			return w.leases.GrantAll(ctx, map[model.LeaseID]time.Duration{7: time.Hour})
		})
		require.ErrorContains(t, err, "panic: broken")
	})
}
