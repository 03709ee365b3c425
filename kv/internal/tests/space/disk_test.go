package space_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/statemachine"
	"github.com/ledgerkv/ledgerkv/statemachine/pebble"
)

// smallEngines is what Factory is for Pebble, with small tables in memory, so that little data
// reaches the disk.
type smallEngines struct {
	*pebble.Store
	// filling is called before each chunk of a snapshot is loaded into a machine.
	filling func()
}

func openEngines(t *testing.T, dir string, fs vfs.FS) *smallEngines {
	s, err := pebble.Open(filepath.Join(dir, "engines"),
		pebble.Options{MemTableBytes: 64 << 10, FS: fs, Logger: slog.New(slog.NewTextHandler(io.Discard, nil))})
	require.NoError(t, err)
	return &smallEngines{Store: s, filling: func() {}}
}

func (f *smallEngines) Open(p statemachine.Place) (statemachine.Machine, error) {
	e, err := f.Engine(p.Group, p.Epoch)
	if err != nil {
		return nil, err
	}
	return filled{kvmachine.NewMachine(e), f}, nil
}
func (f *smallEngines) Drop(p statemachine.Place) error             { return f.Store.Drop(p.Group, p.Epoch) }
func (f *smallEngines) Epochs(g uint64, _ string) ([]uint64, error) { return f.Store.Epochs(g) }

type filled struct {
	*kvmachine.Machine
	engines *smallEngines
}

func (m filled) Restore(c statemachine.ChunkSource) error {
	return m.Machine.Restore(chunks{c, m.engines})
}

type chunks struct {
	statemachine.ChunkSource
	engines *smallEngines
}

func (c chunks) Next() ([]byte, error) {
	c.engines.filling()
	return c.ChunkSource.Next()
}

// openAlone opens a node alone with a small store.
func openAlone(t *testing.T, dir string, f statemachine.Factory) (*node.Node, *node.Group) {
	n, g, err := tryAlone(t, dir, f)
	require.NoError(t, err)
	return n, g
}

// tryAlone is openAlone where the store may refuse to open.
func tryAlone(t *testing.T, dir string, f statemachine.Factory) (*node.Node, *node.Group, error) {
	n, err := node.Open(node.Options{Dir: dir, Logger: slog.New(slog.NewTextHandler(io.Discard, nil))})
	require.NoError(t, err)
	g, err := n.OpenGroup(node.GroupOptions{ID: 1, Name: "kv", Factory: f, SegmentSize: 64 << 10, ImageEveryEntries: 50, KeepBytes: 1})
	return n, g, err
}

// trimmedAlone creates a node's directory whose log begins after a snapshot, and returns the
// applied index.
func trimmedAlone(t *testing.T, dir string) node.Index {
	f := openEngines(t, dir, vfs.NewMem())
	n, g := openAlone(t, dir, f)
	require.NoError(t, putMany(t.Context(), g, 600))
	require.Eventually(t, func() bool { return g.Ledger().Base().ID.Index > 500 }, time.Minute, time.Millisecond,
		"the log is behind an image of nearly all")
	applied := g.Applied()
	require.NoError(t, n.Close())
	require.NoError(t, f.Close())
	return applied
}

// putMany puts n values of 10 KiB.
func putMany(ctx context.Context, g *node.Group, n int) (err error) {
	for s := g.Role(); !s.Ready && err == nil; {
		s, err = g.AwaitRole(ctx, s.Seq)
	}
	for i := 0; i < n && err == nil; i++ {
		_, err = g.Append(ctx, node.AppendOptions{},
			kvmachine.AppendPut(nil, fmt.Appendf(nil, "k%d", i), make([]byte, 10<<10)))
	}
	return err
}

// TestAKillWhileAnEngineIsFilled: the engines are moved aside, as an operator does with damaged
// ones, and the process is killed while the next start reloads them. The start after that loads
// them from the beginning.
func TestAKillWhileAnEngineIsFilled(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	applied := trimmedAlone(t, dir)
	disk := vfs.NewCrashableMem()
	f := openEngines(t, dir, disk)
	var killed []vfs.FS // what a kill would have left before each chunk
	f.filling = func() {
		killed = append(killed, disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 1))}))
	}
	n, _ := openAlone(t, dir, f)
	require.NoError(t, n.Close())
	require.NoError(t, f.Close())

	if !tier.Long {
		killed = []vfs.FS{killed[0], killed[len(killed)/2], killed[len(killed)-1]}
	}
	incomplete := 0
	for _, left := range killed {
		f := openEngines(t, dir, left)
		if e, err := f.Engine(1, 1); err == nil {
			require.NoError(t, e.Close())
		} else {
			require.ErrorIs(t, err, statemachine.ErrIncomplete)
			incomplete++
		}
		n, g := openAlone(t, dir, f)
		require.NoError(t, g.WaitApplied(t.Context(), applied))
		require.NoError(t, n.Close())
		require.NoError(t, f.Close())
	}
	require.Positive(t, incomplete, "far more than fits into memory tables was written before the last chunk")
}

// full is a disk without space for tables while it is true.
type full struct {
	atomic.Bool
	refused atomic.Bool // it has refused a write
}

func (*full) String() string { return "full" }
func (f *full) MaybeError(op errorfs.Op) error {
	if f.Load() && op.Kind == errorfs.OpFileWrite && filepath.Ext(op.Path) == ".sst" {
		f.refused.Store(true)
		return syscall.ENOSPC
	}
	return nil
}

// TestANodeClosesOnAFullDisk: the machine waits for space, and the node does not wait for the
// machine.
func TestANodeClosesOnAFullDisk(t *testing.T) {
	t.Parallel()
	dir, disk := t.TempDir(), &full{}
	f := openEngines(t, dir, errorfs.Wrap(vfs.Default, disk))
	n, g := openAlone(t, dir, f)
	require.NoError(t, putMany(t.Context(), g, 1))
	disk.Store(true)
	for !disk.refused.Load() {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		require.ErrorIs(t, putMany(ctx, g, 1e6), context.DeadlineExceeded, "nothing is applied any more")
		cancel()
	}
	require.ErrorIs(t, n.Close(), pebble.ErrNoSpace)
	disk.Store(false)
	require.NoError(t, f.Close())

	f = openEngines(t, dir, vfs.Default)
	n, g = openAlone(t, dir, f)
	require.NoError(t, putMany(t.Context(), g, 1))
	require.NoError(t, n.Close())
	require.NoError(t, f.Close())
}

// TestAnEngineIsNotFilledOnAFullDisk: a start that has to load an engine fails instead of waiting
// for space, as the node could not be stopped meanwhile. No data is lost, however often it is
// tried.
func TestAnEngineIsNotFilledOnAFullDisk(t *testing.T) {
	t.Parallel()
	dir, disk, left := t.TempDir(), &full{}, vfs.NewMem()
	applied := trimmedAlone(t, dir)
	disk.Store(true)
	for range 2 {
		f := openEngines(t, dir, errorfs.Wrap(left, disk))
		n, _, err := tryAlone(t, dir, f)
		require.ErrorIs(t, err, pebble.ErrNoSpace)
		require.NoError(t, n.Close())
		require.ErrorIs(t, f.Close(), pebble.ErrNoSpace)
	}
	f := openEngines(t, dir, left)
	n, g := openAlone(t, dir, f)
	require.NoError(t, g.WaitApplied(t.Context(), applied))
	require.NoError(t, n.Close())
	require.NoError(t, f.Close())
}
