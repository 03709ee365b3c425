package replica

import (
	"context"
	"errors"
	"io"
	"iter"
	"log/slog"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/internal/node/scrubber"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// scrubbed is a node alone with two logs of several segments each, and what its scrubber does.
type scrubbed struct {
	*handNode
	passes *passWatch
	damage []error
	// read counts the bytes asked of segment files.
	read int64
}

// scrubTick is long, so that a short test sees much time pass.
const scrubTick = 50 * time.Millisecond

func newScrubbed(t *testing.T, bytesPerSecond int64) *scrubbed {
	s := &scrubbed{handNode: &handNode{t: t, disk: disk.New(1), clock: &nodetest.Clock{}}}
	n, err := openNode(config.Options{Dir: "data", FS: s.disk, Clock: s.clock, Owners: 1, Seed: 1, Manual: true,
		Logger:       slog.New(slog.NewTextHandler(io.Discard, nil)),
		TickInterval: scrubTick, ScrubBytesPerSecond: bytesPerSecond, ScrubInterval: time.Hour,
		Hooks: model.Hooks{Damaged: func(group raft.GroupID, _ string, err error) {
			s.damage = append(s.damage, err)
		}}})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Close()) })
	s.wholeNode = n
	s.passes = s.watchPasses()
	for id, name := range []string{1: "one", 2: "two"} {
		if name == "" {
			continue
		}
		group, err := n.OpenGroup(config.GroupOptions{ID: raft.GroupID(id), Name: name, SegmentSize: 1 << 16})
		require.NoError(t, err)
		s.r = group.r
		s.lead()
		for range 20 {
			s.submit(strings.Repeat("x", 10_000))
			s.settle()
		}
	}
	s.disk.Before = func(op disk.Op) error {
		if op.Kind == disk.OpRead && strings.HasSuffix(op.Path, ".seg") {
			s.read += op.Len
		}
		return nil
	}
	return s
}

// pass advances the time until another pass is over, and returns the damage that it found.
func (s *scrubbed) pass() []error {
	s.t.Helper()
	s.damage = nil
	s.scrubOnce(s.passes)
	return s.damage
}

func (h *handNode) step() {
	h.tick()
	h.settle()
}

// passWatch stands between a scrubber and a node's files, and sees how far the passes are.
type passWatch struct {
	scrubber.Files
	// reading has the scopes with a pass under way, and how many of their checks are not finished.
	reading map[scrubber.Scope]int
	// unread is set if the last check could not read for now.
	unread bool
}

// watchPasses replaces the node's scrubber by one whose passes can be seen.
func (h *handNode) watchPasses() *passWatch {
	w := &passWatch{Files: scrubbedFiles{h.Runtime}, reading: map[scrubber.Scope]int{}}
	h.scrubber.SetRate(-1)
	h.scrubber = scrubber.New(h.Process, w)
	h.scrubber.Loop.Notify()
	return w
}

func (w *passWatch) Scopes() iter.Seq2[scrubber.Scope, func() []scrubber.Check] {
	return func(yield func(scrubber.Scope, func() []scrubber.Check) bool) {
		// The scrubber asks after each change, and has dropped the passes of closed replicas.
		open := maps.Collect(w.Files.Scopes())
		maps.DeleteFunc(w.reading, func(scope scrubber.Scope, _ int) bool { return open[scope] == nil })
		for scope, begin := range w.Files.Scopes() {
			if !yield(scope, func() []scrubber.Check { return w.begin(scope, begin()) }) {
				return
			}
		}
	}
}

func (w *passWatch) begin(scope scrubber.Scope, checks []scrubber.Check) []scrubber.Check {
	w.reading[scope] = len(checks)
	for i, check := range checks {
		checks[i] = func() (int, error) {
			n, err := check()
			w.unread = errors.Is(err, ledger.ErrNoSpace)
			if n == 0 && err == nil {
				w.reading[scope]--
			}
			return n, err
		}
	}
	return checks
}

// Stopped is asked before each step of a pass, including the one that ends it.
func (w *passWatch) Stopped(scope scrubber.Scope) bool {
	stopped := w.Files.Stopped(scope)
	if stopped || w.reading[scope] == 0 {
		delete(w.reading, scope)
	}
	return stopped
}

// scrubOnce lets time go by until every target has had a pass that began after the call.
func (h *handNode) scrubOnce(w *passWatch) {
	h.t.Helper()
	for len(w.reading) > 0 {
		h.step()
	}
	h.skipTicks(h.Opts.ScrubInterval)
	for h.step(); len(w.reading) > 0; h.step() {
		require.Less(h.t, h.clock.Now, 2000*time.Second)
	}
}

// TestScrubberReportsDamage: damage is reported in each pass until it is repaired, and the replica
// keeps running.
func TestScrubberReportsDamage(t *testing.T) {
	t.Parallel()
	s := newScrubbed(t, 1<<20)
	damaged := func() (n []int) {
		for _, g := range s.Groups() {
			waiting, stop := context.WithCancel(context.Background())
			stop() // the Raft loop has no goroutine to answer
			st, _ := g.Status(waiting)
			n = append(n, st.Damaged)
		}
		return n
	}
	require.Empty(t, s.pass())
	require.Equal(t, []int{0, 0}, damaged())
	const path = "data/groups/0000000000000002/ledger-00000001/0000000000000001.seg"
	require.NoError(t, s.disk.Flip(path, 30_000, 1))
	for range 2 {
		found := s.pass()
		require.Len(t, found, 1)
		var corrupt *ledger.CorruptionError
		require.ErrorAs(t, found[0], &corrupt)
		require.Equal(t, path, corrupt.Path)
		require.Equal(t, []int{0, 1}, damaged())
		require.False(t, s.r.Failed())
		p := s.submit("still served")
		s.settle()
		_, err := p.Wait(t.Context())
		require.NoError(t, err)
	}
	require.NoError(t, s.disk.Flip(path, 30_000, 1))
	require.Empty(t, s.pass())
	require.Equal(t, []int{0, 0}, damaged())
}

// TestScrubberKeepsToItsRate: it reads what it may and no more, all of it, and nothing between two
// passes or when it is off.
func TestScrubberKeepsToItsRate(t *testing.T) {
	t.Parallel()
	for _, rate := range []int64{4000, 20_000, 1 << 20, 1 << 30} {
		s := newScrubbed(t, rate)
		s.pass()
		idle := s.read
		for range 100 {
			s.step()
		}
		require.Equal(t, idle, s.read, "%d bytes/s: nothing to do", rate)
		s.skipTicks(s.Opts.ScrubInterval)
		start := s.clock.Now
		perTick := rate / int64(time.Second/scrubTick)
		const piece = 64<<10 + 16<<10
		for range 400 {
			s.step()
			passed := int64((s.clock.Now - start) / scrubTick)
			require.LessOrEqual(t, s.read-idle, perTick*passed+2*piece, "%d bytes/s", rate)
		}
		switch {
		case rate >= 20_000:
			require.Greater(t, s.read-idle, int64(300_000), "%d bytes/s: both logs", rate)
		default:
			require.Positive(t, s.read-idle)
		}
	}
	off := newScrubbed(t, -1)
	before := off.read
	require.NoError(t, off.SetRates(0, 1<<20))
	off.pass()
	require.Greater(t, off.read, before, "it can be switched on later")

	s := newScrubbed(t, -1)
	for range 3000 {
		s.tick()
		require.False(t, s.scrubber.Loop.Ready())
		s.settle()
	}
	require.Zero(t, s.read)
}
