package hosts_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
)

func reloadableHost(t *testing.T) *kv.Host {
	opts := hosttest.InMemory(disk.New(1))
	opts.Node.Clock = hosttest.NewBubbleClock()
	opts.Node.TickInterval = tier.Pick(50*time.Millisecond, 0) // idle minutes cost a turn for each tick
	h, err := kv.NewHost(opts)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, h.Close()) })
	return h
}

func reload(t *testing.T, h *kv.Host, change func(*kv.HostOptions)) (restart []string) {
	t.Helper()
	opts := h.Options()
	change(&opts)
	restart, err := h.Reload(opts)
	require.NoError(t, err)
	return restart
}

// appendSegments appends several segments to a log.
func appendSegments(t *testing.T, g *node.Group) {
	_, err := g.WaitReady(t.Context())
	require.NoError(t, err)
	for range 40 {
		_, err := g.Append(t.Context(), node.AppendOptions{}, make([]byte, 10<<10))
		require.NoError(t, err)
	}
}

func TestReloadChangesTheRetentionOfALog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := reloadableHost(t)
		reload(t, h, func(o *kv.HostOptions) { o.Groups[1].KeepBytes = 1 })
		require.NoError(t, h.Open(t.Context()))
		g := h.Group("events")
		appendSegments(t, g)
		time.Sleep(time.Minute)
		first := g.First()
		require.Greater(t, first, node.Index(1), "a reload before Open applies")

		reload(t, h, func(o *kv.HostOptions) { o.Groups[1].KeepBytes = 0 })
		appendSegments(t, g)
		time.Sleep(3 * time.Minute)
		require.Equal(t, first, g.First())

		reload(t, h, func(o *kv.HostOptions) { o.Groups[1].KeepFor = 2 * time.Minute })
		time.Sleep(time.Minute)
		require.Equal(t, first, g.First(), "entries of unknown age count as new")
		time.Sleep(2 * time.Minute)
		require.Greater(t, g.First(), first, "also in an idle group")
	})
}

func TestReloadChangesHistoryAndSnapshots(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := reloadableHost(t)
		require.NoError(t, h.Open(t.Context()))
		store := h.Store("kv")
		for range 5 {
			_, err := store.Put(t.Context(), []byte("k"), nil)
			require.NoError(t, err)
		}
		time.Sleep(time.Minute)
		require.Zero(t, kvmachine.Of(bridge.Group(h.Group("kv"))).Compacted())
		require.Zero(t, h.Group("kv").SnapshotBytes())
		require.Empty(t, reload(t, h, func(o *kv.HostOptions) {
			o.Groups[0].KeepHistory, o.Groups[0].ImageEveryEntries = 30*time.Second, 3
		}))
		time.Sleep(time.Second)
		require.Positive(t, kvmachine.Of(bridge.Group(h.Group("kv"))).Compacted(), "the ages from before the reload count")
		require.Positive(t, h.Group("kv").SnapshotBytes())
	})
}

func TestReloadNamesWhatNeedsARestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := reloadableHost(t)
		require.NoError(t, h.Open(t.Context()))
		restart := reload(t, h, func(o *kv.HostOptions) {
			o.Node.ElectionTimeout, o.Node.ScrubBytesPerSecond = time.Second, -1
			o.Groups[1].SegmentSize, o.Groups[1].KeepFor = 1<<20, time.Hour
		})
		require.Equal(t, []string{"Node.ElectionTimeout", "Groups[1].SegmentSize"}, restart)
		require.Zero(t, h.Options().Node.ElectionTimeout)

		opts := h.Options()
		opts.Groups[1].KeepFor, opts.Node.ImageBytesPerSecond = time.Second, 1
		_, err := h.Reload(opts)
		require.ErrorContains(t, err, "ImageBytesPerSecond")
		require.Equal(t, time.Hour, h.Options().Groups[1].KeepFor)

		require.NoError(t, h.Close())
		_, err = h.Reload(h.Options())
		require.ErrorIs(t, err, kv.ErrClosed)
	})
}

func TestReloadDoesNotPruneByTheRuleForAnotherArchive(t *testing.T) {
	t.Parallel()
	type incomparable struct {
		archive.Storage
		_ func()
	}
	a, b := archive.Dir(t.TempDir()), archive.Dir(t.TempDir())
	for name, c := range map[string]struct {
		running, next archive.Storage
		keep          time.Duration
		restart       []string
	}{
		"same":         {a, a, time.Minute, nil},
		"other":        {a, b, time.Hour, []string{"Archive.Keep"}},
		"incomparable": {incomparable{Storage: a}, incomparable{Storage: b}, time.Hour, []string{"Archive.Keep"}},
	} {
		opts := hosttest.InMemory(disk.New(1))
		opts.Archive = kv.ArchiveOptions{Storage: c.running, Keep: time.Hour}
		h, err := kv.NewHost(opts)
		require.NoError(t, err)
		restart := reload(t, h, func(o *kv.HostOptions) { o.Archive.Storage, o.Archive.Keep = c.next, time.Minute })
		require.Equal(t, c.restart, restart, name)
		require.Equal(t, c.keep, h.Options().Archive.Keep, name)
		require.NoError(t, h.Close())
	}
}

func TestReloadOfTheOriginalOptionsNeedsNoRestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		opts := hosttest.InMemory(disk.New(1))
		opts.Node.Clock = hosttest.NewBubbleClock()
		h, err := kv.NewHost(opts)
		require.NoError(t, err)
		defer h.Close()
		require.NoError(t, h.Open(t.Context()))
		restart, err := h.Reload(opts)
		require.NoError(t, err)
		require.Empty(t, restart)

		opts.Node.Hooks.Connected = func(node.NodeID) {}
		restart, err = h.Reload(opts)
		require.NoError(t, err)
		require.Equal(t, []string{"Node.Hooks.Connected"}, restart)
	})
}
