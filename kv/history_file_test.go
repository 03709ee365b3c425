package kv_test

import (
	"bytes"
	"path"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/node"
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
		putRevision(t, h.Store(0), "k")
		time.Sleep(70 * time.Second)
		require.Equal(t, 1, h.savesDuring(8*time.Minute))

		putRevision(t, h.Store(0), "k")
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
				revision := putRevision(t, h.Store(0), "k")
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
