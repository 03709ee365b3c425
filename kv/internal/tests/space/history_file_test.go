package space_test

import (
	"bytes"
	"fmt"
	"path"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// idleHistory is a node whose store keeps its history for an hour.
type idleHistory struct {
	*kvtest.Cluster
	t    *testing.T
	node node.Options
}

func newIdleHistory(t *testing.T) *idleHistory {
	h := &idleHistory{t: t}
	h.Cluster = kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
		opts.Groups[0].KeepHistory = time.Hour
		slices.Reverse(opts.Groups) // The log, which has no history, comes first.
		h.node = opts.Node
	}})
	return h
}

// savesDuring lets time pass, and counts the saves of the history file. Each has other ages than the last.
func (h *idleHistory) savesDuring(d time.Duration) (saves int) {
	name := path.Join(datadir.Replica(h.node.Dir, h.Host(0).Group("kv").ID()), "HISTORY")
	before, err := fs.ReadFile(h.node.FS, name)
	require.NoError(h.t, err)
	for range d / (5 * time.Second) {
		time.Sleep(5 * time.Second)
		synctest.Wait()
		after, err := fs.ReadFile(h.node.FS, name)
		require.NoError(h.t, err)
		if !bytes.Equal(before, after) {
			saves++
		}
		before = after
	}
	return saves
}

func TestAnIdleStoreSavesItsAgesLessAndLessOften(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newIdleHistory(t)
		hosttest.Put(t, h.Store(0), "k")
		time.Sleep(70 * time.Second)
		require.Equal(t, 1, h.savesDuring(8*time.Minute))

		hosttest.Put(t, h.Store(0), "k")
		require.Equal(t, 1, h.savesDuring(5*time.Second), "a change is saved as soon as ever")
		require.Equal(t, 2, h.savesDuring(8*time.Minute))

		go func() { _ = h.Store(0).KeepHistory(t.Context(), 2*time.Hour, 0) }()
		require.Equal(t, 1, h.savesDuring(5*time.Second), "the next start has to wait for that call")
	})
}

func TestTheAgesOfAnIdleStoreOutlastARestart(t *testing.T) {
	t.Parallel()
	const idle = 12 * time.Minute // shortly before a save
	for name, test := range map[string]struct {
		stop func(*idleHistory)
		age  time.Duration
	}{
		"Close": {func(h *idleHistory) { h.Stop(0) }, idle - time.Minute},
		"Stop":  {func(h *idleHistory) { require.NoError(h.t, h.Host(0).Stop()) }, idle - time.Minute},
		"crash": {func(h *idleHistory) { h.Crash(0) }, idle / 4},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newIdleHistory(t)
				revision := hosttest.Put(t, h.Store(0), "k")
				time.Sleep(idle)
				test.stop(h)
				h.Restart(0)
				time.Sleep(time.Second)
				found, err := h.Client().RevisionAgo(t.Context(), test.age)
				require.NoError(t, err)
				require.Equal(t, revision, found)
			})
		})
	}
}

// slowHistoryFS delays each attempt to write a history file.
type slowHistoryFS struct {
	vfs.FS
	delay *atomic.Int64
}

func (s slowHistoryFS) Open(name string) (vfs.File, error) {
	if path.Base(name) == "HISTORY" {
		time.Sleep(time.Duration(s.delay.Load()))
	}
	return s.FS.Open(name)
}

func TestASlowDiskDoesNotHoldUpAStopForEachIdleStore(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const stores, saveTime = 20, 4 * time.Second
		var delay atomic.Int64
		c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			opts.Node.FS = slowHistoryFS{opts.Node.FS, &delay}
		}})
		host := c.Host(0)
		for i := range stores {
			name := fmt.Sprint("tenant", i)
			_, err := host.CreateGroup(t.Context(), kv.NewGroup{Name: name})
			require.NoError(t, err)
			require.Eventually(t, func() bool { return host.Store(name) != nil }, time.Minute, time.Millisecond)
			hosttest.Put(t, host.Store(name), "k")
		}
		time.Sleep(150 * time.Second)
		delay.Store(int64(saveTime))

		store := c.Store(0)
		began := time.Now()
		stopped := make(chan error)
		go func() { stopped <- host.Stop() }()
		time.Sleep(3 * time.Second)
		_, err := store.Get(t.Context(), []byte("k"))
		assert.ErrorIs(t, err, kv.ErrClosed, "the node does not wait for the disk")
		require.NoError(t, <-stopped)
		require.Equal(t, saveTime, time.Since(began), "only the saves that have begun are awaited")
	})
}
