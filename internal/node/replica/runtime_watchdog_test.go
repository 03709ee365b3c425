package replica

import (
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// lines is a handler that keeps what it gets as text.
type lines struct {
	mu sync.Mutex
	b  strings.Builder
}

func (l *lines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// stopWatchdog leaves it to the test when the watchdog looks.
func stopWatchdog(n *wholeNode) {
	n.Watchdog.Close()
}

// runWatchdogChecks has the watchdog look as often as it does in a time, without that time going
// by: a loop that happens to be in a turn may seem to stand.
func runWatchdogChecks(n *wholeNode, d time.Duration) {
	const watchdogInterval = time.Second
	for range d / watchdogInterval {
		n.Watchdog.Check()
	}
}

// stalled reports whether a loop is stalled.
func stalled(n *wholeNode, name string) bool {
	return slices.ContainsFunc(n.LoopStates(), func(l process.LoopState) bool {
		return l.Name == name && l.Stalled > 0
	})
}

// TestAHookThatBlocks: the loop that called it and the hook are named, in the log, too, until it
// returns.
func TestAHookThatBlocks(t *testing.T) {
	t.Parallel()
	var log lines
	open, called := make(chan struct{}), make(chan struct{}, 1)
	n, err := openNode(config.Options{Dir: t.TempDir(), Owners: 1, Logger: slog.New(slog.NewTextHandler(&log, nil)),
		Hooks: model.Hooks{Flushed: func(raft.GroupID, int, time.Duration) {
			select {
			case called <- struct{}{}:
				<-open
			default:
			}
		}}})
	require.NoError(t, err)
	stopWatchdog(n)
	_, err = n.OpenGroup(config.GroupOptions{ID: 1, Name: "log"})
	require.NoError(t, err)
	require.Eventually(t, func() bool { return len(called) == 1 }, time.Minute, time.Millisecond)
	runWatchdogChecks(n, process.PromptStep)
	require.False(t, stalled(n, "hook Flushed"), "that long is in order")
	runWatchdogChecks(n, 2*time.Second)
	require.True(t, stalled(n, "hook Flushed"))
	require.False(t, stalled(n, "syncer"), "which may wait for a disk")
	runWatchdogChecks(n, process.DeviceStep)
	require.True(t, stalled(n, "syncer"))
	close(open)
	require.Eventually(t, func() bool {
		n.Watchdog.Check()
		return !stalled(n, "hook Flushed") && !stalled(n, "syncer")
	}, time.Minute, time.Millisecond)
	require.NoError(t, n.Close())
	const (
		hasStalled = `level=ERROR msg="a loop of this node has stalled and blocks its callers; ` +
			`a goroutine profile shows where" `
		hasResumed = `level=INFO msg="the stalled loop has resumed" `
	)
	for _, line := range []string{
		hasStalled + `loop="hook Flushed" for=11s`,
		hasStalled + `loop=syncer for=1m1s`,
		hasResumed + `loop="hook Flushed" after=`,
		hasResumed + `loop=syncer after=`,
	} {
		require.Equal(t, 1, strings.Count(log.String(), line), "%s in %s", line, log.String())
	}
}

// slowFactory makes machines that apply nothing until open is closed, and may have a reason.
type slowFactory struct {
	statemachine.Factory
	open   chan struct{}
	reason bool
}

func (f *slowFactory) Waits() error {
	if f.reason {
		return statemachine.ErrNoSpace
	}
	return nil
}

func (f *slowFactory) Epochs(uint64, string) ([]uint64, error) { return nil, nil }

func (f *slowFactory) Open(statemachine.Place) (statemachine.Machine, error) {
	return &slowMachine{open: f.open}, nil
}

type slowMachine struct {
	statemachine.Machine
	open    chan struct{}
	applied statemachine.Index
}

func (m *slowMachine) Applied() statemachine.Index { return m.applied }

func (m *slowMachine) Durable() statemachine.Index { return 0 }

func (m *slowMachine) Flush() error { return nil }

func (m *slowMachine) Close() error { return nil }

func (m *slowMachine) Apply(_ []statemachine.Entry, applied statemachine.Index, _ []statemachine.Result) error {
	<-m.open
	m.applied = applied
	return nil
}

// TestAMachineThatWaits: one that waits for space on a full disk is no fault, one that doesn't
// return for a minute is.
func TestAMachineThatWaits(t *testing.T) {
	t.Parallel()
	for _, reason := range []bool{true, false} {
		f := &slowFactory{open: make(chan struct{}), reason: reason}
		n, err := openNode(config.Options{Dir: filepath.Join(t.TempDir(), "n"), Logger: slog.New(slog.DiscardHandler)})
		require.NoError(t, err)
		stopWatchdog(n)
		g, err := n.OpenGroup(config.GroupOptions{ID: 1, Name: "kv", Factory: f})
		require.NoError(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		proposed := make(chan error, 1)
		go func() {
			_, err := g.Append(ctx, AppendOptions{}, []byte("x"))
			proposed <- err
		}()
		require.Eventually(t, g.r.ownApplier.work.Loop.Task.Working, time.Minute, time.Millisecond)
		require.Eventually(t, func() bool { return n.engines.waiting.Load() == reason }, time.Minute, time.Millisecond)
		runWatchdogChecks(n, process.DeviceStep)
		require.False(t, stalled(n, "applier"))
		runWatchdogChecks(n, 2*time.Second)
		require.Equal(t, !reason, stalled(n, "applier"))
		cancel()
		<-proposed
		close(f.open)
		require.NoError(t, n.Close())
	}
}

// TestLoopsThatAreWatched: every loop is.
func TestLoopsThatAreWatched(t *testing.T) {
	t.Parallel()
	n, err := openNode(config.Options{Dir: t.TempDir(), Owners: 1, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	defer n.Close()
	var names []string
	for _, l := range n.LoopStates() {
		names = append(names, l.Name)
	}
	require.ElementsMatch(t,
		[]string{"owner-0", "syncer", "applier", "provisioner", "images", "scrubber", "peers", "catalog", "ticker"},
		names)
}
