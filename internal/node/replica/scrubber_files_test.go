package replica

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// damagedCount is the replica's Status.Damaged.
func (h *handNode) damagedCount() int {
	waiting, stop := context.WithCancel(context.Background())
	stop() // the Raft loop has no goroutine to answer
	st, _ := (&Group{h.r}).Status(waiting)
	return st.Damaged
}

func (h *handNode) runTicks(n int) {
	for range n {
		h.tick()
		h.settle()
	}
}

// trimmedStore returns a node whose group has snapshots, and a trimmed log of several segments.
func trimmedStore(t *testing.T) (*handNode, config.GroupOptions) {
	g := handStore()
	g.ImageEveryBytes, g.KeepBytes = 3<<16, 2<<16
	h := newHandNode(t, 1, g)
	h.lead()
	h.fillSegments(8)
	h.submit("the last segment is not sealed")
	h.runTicks(2 * markTicks)
	require.Positive(t, h.r.Ledger.BaseID().Index)
	return h, g
}

// findFile returns the first or the last file of the group with a suffix or prefix, in a
// subdirectory.
func (h *handNode) findFile(sub, affix string, last bool) (name string) {
	dir := path.Join("data/groups/0000000000000001", sub)
	names, err := h.disk.List(dir)
	require.NoError(h.t, err)
	for _, n := range names {
		if (strings.HasSuffix(n, affix) || strings.HasPrefix(n, affix)) && (last || name == "") {
			name = path.Join(dir, n)
		}
	}
	require.NotEmpty(h.t, name, affix)
	return name
}

// scrubSoon runs the next pass of the scrubber without waiting for its interval.
func (h *handNode) scrubSoon() {
	h.skipTicks(h.Opts.ScrubInterval)
	h.runTicks(200)
}

func TestScrubberChecksEveryKindOfFile(t *testing.T) {
	t.Parallel()
	const logDir = "ledger-00000001"
	// Each kind returns a file and the offset of a byte in it that matters.
	kinds := map[string]func(h *handNode) (string, int64){
		"node file":    func(h *handNode) (string, int64) { return "data/NODE", 30 },
		"journal":      func(h *handNode) (string, int64) { return "data/JOURNAL", 30 },
		"group slot 0": func(h *handNode) (string, int64) { return h.findFile("", "GROUP", false), 30 },
		"group slot 3": func(h *handNode) (string, int64) { return h.findFile("", "GROUP", false), 3*4096 + 30 },
		"base":         func(h *handNode) (string, int64) { return h.findFile("", "base-", false), 30 },
		"segment header": func(h *handNode) (string, int64) {
			return h.findFile(logDir, fmt.Sprintf("%016x.seg", h.r.Ledger.Base().Position>>16), false), 30
		},
		"prepared segment": func(h *handNode) (string, int64) { return h.findFile(logDir, ".seg", true), 30 },
		"sidecar":          func(h *handNode) (string, int64) { return h.findFile(logDir, ".idx", true), 30 },
		"older snapshot":   func(h *handNode) (string, int64) { return h.findFile("images", ".img", false), 30 },
		"snapshot chunk": func(h *handNode) (string, int64) {
			name := h.findFile("images", ".img", true)
			data, err := fs.ReadFile(h.disk, name)
			require.NoError(t, err)
			return name, int64(strings.Index(string(data), "LKIC") + 20)
		},
		"unsealed segment": func(h *handNode) (string, int64) {
			end := int64(h.r.Ledger.End()) - 20
			return h.findFile(logDir, fmt.Sprintf("%016x.seg", end>>16), false), 4096 + end&(1<<16-1)
		},
	}
	for kind, find := range kinds {
		for how, damage := range map[string]func(h *handNode, name string, at int64) error{
			"flipped": func(h *handNode, name string, at int64) error { return h.disk.Flip(name, at, 1) },
			"removed": func(h *handNode, name string, _ int64) error { return h.disk.Remove(name) },
			"truncated": func(h *handNode, name string, at int64) error {
				f, err := h.disk.Open(name)
				require.NoError(t, err)
				return errors.Join(f.Truncate(at), f.Close())
			},
		} {
			if kind == "prepared segment" && how == "removed" {
				continue // a start makes it again
			}
			t.Run(kind+" "+how, func(t *testing.T) {
				t.Parallel()
				h, g := trimmedStore(t)
				var reported []error
				h.Opts.Hooks.Damaged = func(_ raft.GroupID, _ string, err error) { reported = append(reported, err) }
				h.scrubSoon()
				require.Empty(t, reported)
				name, at := find(h)
				require.NoError(t, damage(h, name, at))
				h.scrubSoon()
				if strings.Contains(kind, "snapshot") {
					require.Zero(t, h.damagedCount(), "even a single node replaces its snapshots")
				} else if path.Dir(name) == "data" && how != "removed" {
					require.Zero(t, h.damagedCount(), "a running node rewrites its own files")
					h.restart(g)
				} else {
					require.Positive(t, h.damagedCount())
				}
				require.ErrorContains(t, errors.Join(reported...), name)
				require.False(t, h.r.Failed())
			})
		}
	}
}

// The node's loops run before any group is open, and other groups may be opened much later.
func TestScrubberStartsWhenAGroupIsOpened(t *testing.T) {
	t.Parallel()
	g := nodetest.Log()
	h := newHandNode(t, 1, g)
	h.lead()
	h.fillSegments(4)
	h.runTicks(2 * markTicks)
	require.NoError(t, h.Close())
	require.NoError(t, h.disk.Flip(h.findFile("ledger-00000001", "0001.seg", false), 30_000, 1))

	h.open(1, config.GroupOptions{ID: 2, Name: "first"}, false)
	h.runTicks(50)
	group, err := h.OpenGroup(g)
	require.NoError(t, err)
	h.r = group.r
	h.runTicks(50)
	require.Equal(t, 1, h.damagedCount())
}

func TestDamageThatAReadHitsIsCountedOnce(t *testing.T) {
	t.Parallel()
	g := nodetest.Log()
	h := newHandNode(t, 1, g)
	h.lead()
	h.fillSegments(4)
	h.runTicks(2 * markTicks)
	h.restart(g)
	h.runTicks(100) // the first pass
	reports := 0
	h.Opts.Hooks.Damaged = func(raft.GroupID, string, error) { reports++ }
	require.NoError(t, h.disk.Flip(h.findFile("ledger-00000001", "0000.seg", false), 10_000, 1))
	for range 3 {
		_, err := h.r.Ledger.Record(2)
		require.ErrorAs(t, err, new(*ledger.CorruptionError))
		h.settle()
		require.Equal(t, 1, h.damagedCount())
		require.Equal(t, 1, reports)
	}
	h.scrubSoon()
	require.Equal(t, 1, h.damagedCount(), "the scrubber finds the same place")
}

func TestDamagedSnapshotAndSidecarAreWrittenAgain(t *testing.T) {
	t.Parallel()
	h, _ := trimmedStore(t)
	lost, _ := h.r.snapshots.store.Newest()
	require.NoError(t, h.disk.Remove(h.findFile("images", ".img", true)))
	sidecar := h.findFile("ledger-00000001", ".idx", true)
	require.NoError(t, h.disk.Remove(sidecar))
	h.scrubSoon()
	made, _ := h.r.snapshots.store.Newest()
	require.GreaterOrEqual(t, made.Base.ID.Index, lost.Base.ID.Index)
	_, err := h.disk.Stat(sidecar)
	require.NoError(t, err)
}

// scrubbedCounters is a factory whose files have a fault.
type scrubbedCounters struct {
	statemachine.Factory
	passes int
}

func (f *scrubbedCounters) Scrub() func() (int, error) {
	f.passes++
	fault := errors.New("a table is damaged")
	return func() (n int, err error) {
		err, fault = fault, nil
		return 0, err
	}
}

func TestSharedEngineIsScrubbedOnceAndCountsForEachGroup(t *testing.T) {
	t.Parallel()
	g, factory := handStore(), &scrubbedCounters{Factory: counters{}}
	g.Factory = factory
	h := newHandNode(t, 1, g)
	g.ID, g.Name = 2, "second"
	second, err := h.OpenGroup(g)
	require.NoError(t, err)
	h.runTicks(20)
	require.Equal(t, 1, factory.passes)
	require.Equal(t, 1, h.damagedCount())
	h.r = second.r
	require.Equal(t, 1, h.damagedCount())
}
