package archiver_test

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
)

func TestALeftOutStoreIsReportedUntilItIsRestoredOrDiscarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		storage := archive.Dir(t.TempDir())
		backups := archive.New(storage, archive.Options{})
		open := func(dir string) *kv.Host {
			store, err := kv.Open(kv.Options{
				Dir: dir, Logger: slog.New(slog.DiscardHandler),
				Archive:      kv.ArchiveOptions{Storage: storage, Keep: 2 * time.Minute},
				NodeOptions:  node.Options{Clock: bubbleClock{time.Now()}, TickInterval: 75 * time.Millisecond},
				GroupOptions: node.GroupOptions{SegmentSize: 64 << 10},
			})
			require.NoError(t, err)
			t.Cleanup(func() { _ = store.Host().Stop() })
			return store.Host()
		}
		h := open(t.TempDir())
		for _, name := range []string{"acme", "globex", "gone"} {
			_, err := h.CreateGroup(ctx, kv.NewGroup{Name: name, Replicas: 1})
			require.NoError(t, err)
		}
		require.NoError(t, h.DropGroup(ctx, "gone"))
		require.NoError(t, h.Close())
		time.Sleep(time.Second)

		dir := t.TempDir()
		_, err := kv.RestoreArchive(ctx, backups, kv.RestoreArchiveOptions{Dir: dir, Groups: []string{"kv"}})
		require.NoError(t, err)
		h = open(dir)
		time.Sleep(15 * time.Second)
		require.Contains(t, archiveProblem(h), `["acme" "globex"]`)
		require.NoError(t, h.Ready())

		require.NoError(t, h.Close())
		h = open(dir)
		time.Sleep(6 * time.Minute)
		require.Contains(t, archiveProblem(h), `["acme" "globex"]`, "after a restart and a prune")

		_, err = h.RestoreGroup(ctx, kv.GroupRestore{Name: "globex"})
		require.NoError(t, err)
		time.Sleep(15 * time.Second)
		require.Contains(t, archiveProblem(h), `["acme"]`)

		_, err = h.CreateGroup(ctx, kv.NewGroup{Name: "acme", Replicas: 1})
		require.NoError(t, err)
		require.NoError(t, h.DropGroup(ctx, "acme"))
		time.Sleep(15 * time.Second)
		require.Empty(t, archiveProblem(h))

		time.Sleep(4 * time.Minute)
		require.Empty(t, archiveProblem(h))
		catalog, err := backups.Open(ctx)
		require.NoError(t, err)
		for _, s := range catalog.Series {
			for _, g := range s.Groups {
				require.NotEqual(t, "acme", g.Name)
			}
		}
	})
}

// bubbleClock follows package time. A node's default clock also reads the system's.
type bubbleClock struct{ began time.Time }

func (c bubbleClock) Monotonic() node.Monotonic { return node.Monotonic(time.Since(c.began)) }
func (bubbleClock) Wall() int64                 { return time.Now().UnixNano() }
