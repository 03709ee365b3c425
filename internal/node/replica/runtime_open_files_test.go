package replica

import (
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/raft"
)

// noFiles makes the disk open and make no file, until remove is called.
func (h *handNode) noFiles() (remove func()) {
	return h.disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpOpen, disk.OpCreate, disk.OpList, disk.OpSyncDir},
		Err: syscall.EMFILE})
}

// ticksOn lets time pass, so that what waits is tried again.
func (h *handNode) ticksOn() {
	for range 40 {
		h.tick()
		h.settle()
	}
}

// A leader that can't open files for a while refuses writes with the cause, and takes them again by
// itself.
func TestNoMoreFilesForAWhile(t *testing.T) {
	h := newHandNode(t, 1, nodetest.Log())
	h.lead()
	g := &Group{h.r}
	body := strings.Repeat("x", 8000)
	remove := h.noFiles()
	var taken []*request.Pending
	err := error(nil)
	for n := 0; err == nil; n++ {
		require.Less(t, n, 100, "nothing was refused")
		p := h.submit(body)
		h.settle()
		h.tick()
		if _, _, err = p.Poll(); err == nil {
			taken = append(taken, p)
		}
	}
	require.ErrorIs(t, err, config.ErrDiskFull)
	require.ErrorContains(t, err, "this process can't open more files")
	require.NotContains(t, err.Error(), "disk")
	require.Contains(t, g.Shortage(), "this process can't open more files")
	h.ticksOn()
	require.NoError(t, h.r.roles.load().Err)

	remove()
	h.ticksOn()
	taken = append(taken, h.submit(body))
	h.settle()
	for i, p := range taken {
		_, known, err := p.Poll()
		require.NoError(t, err, i)
		require.True(t, known, i)
	}
	require.Empty(t, g.Shortage())
	require.False(t, h.r.space.full.Load())
}

// What is committed and no more in memory waits until the log can be read.
func TestEntriesAreAppliedOnceTheLogCanBeRead(t *testing.T) {
	g := handStore()
	g.TailBytes = 1
	h := newHandNode(t, 3, g)
	m, records := h.appended(1, 0, 0, raft.KindEmpty, raft.KindData, raft.KindData)
	h.say(m, records...)
	h.settle()
	require.NoError(t, h.r.Ledger.Idle())
	remove := h.noFiles()
	m, _ = h.appended(1, 3, 3)
	h.say(m)
	h.settle()
	h.ticksOn()
	require.NoError(t, h.r.roles.load().Err)
	require.Zero(t, h.r.progress.applied.Load())
	remove()
	h.ticksOn()
	require.Equal(t, uint64(3), h.r.progress.applied.Load())
}

// A follower that can't look at its log takes no entries that replace others, until it can.
func TestEntriesAreReplacedOnceTheLogCanBeRead(t *testing.T) {
	g := nodetest.Log()
	g.TailBytes = 1
	h := newHandNode(t, 3, g)
	m, records := h.appended(1, 0, 0, raft.KindEmpty, raft.KindData, raft.KindData, raft.KindData)
	h.say(m, records...)
	h.settle()
	require.NoError(t, h.r.Ledger.Idle())
	m, records = h.appended(2, 2, 0, raft.KindEmpty, raft.KindData)
	require.NoError(t, h.r.Ledger.Idle())
	remove := h.noFiles()
	h.say(m, records...)
	h.settle()
	require.NoError(t, h.r.roles.load().Err)
	require.Equal(t, raft.EntryID{Index: 4, Term: 1}, h.r.Ledger.Last())
	remove()
	h.say(m, records...)
	h.settle()
	require.Equal(t, raft.EntryID{Index: 4, Term: 2}, h.r.Ledger.Last())
	require.NoError(t, h.r.roles.load().Err)
}

// The scrubber takes a file that does not open for no damage, and looks at it later.
func TestTheScrubberWaitsForFiles(t *testing.T) {
	s := newScrubbed(t, 1<<20)
	s.pass()
	remove := s.disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpOpen, disk.OpRead}, Path: "*.seg",
		Err: syscall.ENOMEM})
	s.skipTicks(s.Opts.ScrubInterval)
	for n := 0; !s.passes.unread; n++ {
		require.Less(t, n, 10_000)
		s.step()
	}
	read := s.read
	for range 10 {
		s.step()
	}
	require.Empty(t, s.damage)
	require.NotEmpty(t, s.passes.reading, "the pass goes on")
	remove()
	require.Empty(t, s.pass())
	require.Greater(t, s.read, read)
	require.NoError(t, s.r.roles.load().Err)
}

// A node that starts while no file opens takes its directory neither for new nor for damaged.
func TestAStartWithoutFiles(t *testing.T) {
	h := newHandNode(t, 1, handStore())
	h.lead()
	h.submit("x")
	h.settle()
	require.NoError(t, h.Close())
	opts := h.Opts
	opts.Transport = &nodetest.Transport{}
	start := func() error {
		n, err := openNode(opts)
		if err != nil {
			return err
		}
		defer n.Close()
		g, err := n.OpenGroup(handStore())
		if err == nil {
			require.Equal(t, raft.Index(3), g.Ledger().Last().Index)
		}
		return err
	}
	for at := 0; ; at++ {
		met := false
		remove := h.disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpOpen, disk.OpCreate, disk.OpList, disk.OpSyncDir},
			Skip: at, Count: 1, Err: hit{syscall.EMFILE, &met}})
		err := start()
		remove()
		if !met {
			break
		}
		if err != nil {
			require.ErrorIs(t, err, syscall.EMFILE, at)
			require.NotContains(t, err.Error(), "corruption", at)
			require.NotContains(t, err.Error(), "in use", at)
			require.NotContains(t, err.Error(), "damaged", at)
		}
		require.NoError(t, start(), at)
	}
}

// hit notes that a fault has struck.
type hit struct {
	syscall.Errno
	met *bool
}

func (h hit) Unwrap() error {
	*h.met = true
	return h.Errno
}
