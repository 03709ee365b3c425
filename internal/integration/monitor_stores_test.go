package integration_test

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

// metricValue returns the sum of the series of a host's gauge or counter, or -1 if it has none.
func metricValue(t *testing.T, host *kv.Host, name string) (sum float64) {
	t.Helper()
	registry := prometheus.NewPedanticRegistry()
	require.NoError(t, registry.Register(host.Collector()))
	families, err := registry.Gather()
	require.NoError(t, err)
	for _, f := range families {
		if f.GetName() == "ledgerkv_"+name {
			for _, m := range f.Metric {
				sum += m.GetGauge().GetValue() + m.GetCounter().GetValue()
			}
			return sum
		}
	}
	return -1
}

func putKeys(t *testing.T, store *kv.Store, prefix string, n int) {
	t.Helper()
	var ops []kv.Op
	for i := range n {
		if ops = append(ops, kv.Put(fmt.Appendf(nil, "%s%05d", prefix, i), []byte("value"))); len(ops) == 100 || i == n-1 {
			_, err := store.Txn(t.Context(), kv.Do(ops...))
			require.NoError(t, err)
			ops = nil
		}
	}
}

func TestTheKeyCountSurvivesRestartsSnapshotsAndRestores(t *testing.T) {
	for _, engine := range []kv.EngineKind{kv.BTree, kv.Pebble} {
		t.Run(string(engine), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := kvtest.NewWith(t, 3, kvtest.Options{Engine: engine, Configure: func(_ int, opts *kv.HostOptions) {
					g := &opts.Groups[0]
					g.SegmentSize, g.ImageEveryBytes, g.KeepBytes, g.KeepImages = 64<<10, 32<<10, 1, 1
				}})
				c.SetLeader(0)
				store, ctx := c.Store(0), t.Context()
				requireKeys := func(c *kvtest.Cluster, n int) {
					t.Helper()
					time.Sleep(5 * time.Second)
					for i := range c.Size() {
						require.EqualValues(t, n, metricValue(t, c.Host(i), "store_keys"), "node %d", i)
						require.Greater(t, metricValue(t, c.Host(i), "store_bytes"), float64(10*n), "node %d", i)
					}
				}
				putKeys(t, store, "a", 5000) // more than one step of a count
				putKeys(t, store, "a", 10)
				requireKeys(c, 5000)

				c.Restart(1)
				require.EqualValues(t, -1, metricValue(t, c.Host(1), "store_keys"), "a scrape does not count")
				_, err := store.DeletePrefix(ctx, []byte("a000")) // before the count
				require.NoError(t, err)
				requireKeys(c, 4900)
				putKeys(t, store, "a", 10) // after it
				c.Crash(1)
				c.Restart(1)
				requireKeys(c, 4910)

				c.Stop(2)
				for range 60 {
					_, err = store.Put(ctx, []byte("large"), make([]byte, 15<<10))
					require.NoError(t, err)
				}
				c.Restart(2)
				requireKeys(c, 4911)
				require.Positive(t, metricValue(t, c.Host(2), "snapshots_installed_total"))

				var backup bytes.Buffer
				require.NoError(t, store.Backup(ctx, &backup))
				restored := kvtest.NewWith(t, 1, kvtest.Options{Engine: engine})
				err = kv.Restore(ctx, restored.Store(restored.Leader()), bytes.NewReader(backup.Bytes()), kv.RestoreOptions{})
				require.NoError(t, err)
				requireKeys(restored, 4911)
			})
		})
	}
}

func TestKeysAreNotCountedUntilMetricsAreExposed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		opts := kv.Options{Dir: t.TempDir(), Engine: kv.Pebble}
		store, err := kv.Open(opts)
		require.NoError(t, err)
		putKeys(t, store, "a", 300)
		require.NoError(t, store.Close())

		store, err = kv.Open(opts)
		require.NoError(t, err)
		defer store.Close()
		time.Sleep(time.Minute)
		require.EqualValues(t, -1, metricValue(t, store.Host(), "store_keys"))
		time.Sleep(5 * time.Second)
		require.EqualValues(t, 300, metricValue(t, store.Host(), "store_keys"))
	})
}

func TestStoreMetricsFollowLeasesWatchesAndCompaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 1)
		host, store := c.Host(c.Leader()), c.Store(0)
		requireValues := func(want map[string]float64) {
			t.Helper()
			synctest.Wait()
			for name, n := range want {
				require.Equal(t, n, metricValue(t, host, "store_"+name), name)
			}
		}
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		for range 2 {
			go func() {
				for range store.Watch(ctx, kv.WatchOptions{Prefix: []byte("a")}) {
				}
			}()
		}
		lease, err := store.Grant(ctx, 5*time.Second)
		require.NoError(t, err)
		_, err = store.PutWith(ctx, []byte("leased"), nil, kv.PutOptions{Lease: lease})
		require.NoError(t, err)
		putKeys(t, store, "a", 3)
		_, err = store.Txn(ctx, kv.Do(kv.Delete([]byte("missing")), kv.Delete([]byte("a00000")), kv.Append("stream", nil)))
		require.NoError(t, err)
		requireValues(map[string]float64{"keys": 3, "leases": 1, "watches": 2, "revision": 3, "compacted_revision": 0})

		require.NoError(t, store.Compact(ctx, 2))
		stop()
		time.Sleep(10 * time.Second)
		requireValues(map[string]float64{"keys": 2, "leases": 0, "watches": 0, "revision": 4, "compacted_revision": 2})

		require.Positive(t, metricValue(t, host, "disk_free_bytes"))
		c.FillDisk(0)
		require.Zero(t, metricValue(t, host, "disk_free_bytes"))
		c.FreeDisk(0)
	})
}
