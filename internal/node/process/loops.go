package process

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/loop"
)

// How long a step of a loop may take before the loop counts as stalled.
//
// A node with a stalled loop fails its /healthz, and Kubernetes then restarts the process, by
// default after three failures ten seconds apart. That helps against a deadlock or a hook that
// blocks. It does harm if the loop would have continued: the node has to recover and catch up, and
// the long step begins again. So each limit is longer than the longest normal step.
const (
	// PromptStep is for loops that do no I/O: Raft loops, the peers loop, the ticker; and for hooks. The
	// bound is short, as a stalled Raft loop stops all its groups.
	PromptStep = 10 * time.Second
	// DeviceStep is for a disk, a socket or a machine. Kernels retry for half a minute or more before
	// they report a broken device, and a large flush to a slow device can take as long.
	// syncer.DiskWatch detects a disk that hangs much sooner and moves leadership.
	DeviceStep = time.Minute
	// FillStep is for the snapshots loop. A state machine may work for minutes after it was filled
	// from a snapshot, for instance to build an index. A restart would only make it begin again.
	FillStep = 10 * time.Minute
)

// NewLoop makes a loop of this node. timeout is PromptStep, DeviceStep or FillStep.
func (n *Process) NewLoop(name string, timeout time.Duration, turn func() bool) *loop.Loop {
	if n.Opts.Manual {
		return loop.New(name, timeout, turn, &n.Woken)
	}
	return loop.New(name, timeout, turn, nil)
}

// Run runs a loop in a new goroutine, until the node or quit is closed.
func (n *Process) Run(l *loop.Loop, quit <-chan struct{}) {
	unwatch := n.Watchdog.Watch(&l.Task)
	n.Stopped.Go(func() {
		defer unwatch()
		l.Run(n.Stop, quit)
	})
}

// StartLoops starts the watchdog, and gives each loop its goroutine.
func (n *Process) StartLoops() {
	n.Started = true
	n.Watchdog.Start()
	for _, l := range n.AllLoops() {
		n.Run(l, nil)
	}
}

// WakeLoops makes every loop take a turn. It must follow a change to StateFounder or StateJoiner, because the loops
// put off their work in the other states.
func (n *Process) WakeLoops() {
	for _, l := range n.AllLoops() {
		l.Notify()
	}
}

// Spawn runs f on a goroutine of wg. Under Options.Manual it calls f, so f must not wait for the caller.
func (n *Process) Spawn(wg *sync.WaitGroup, f func()) {
	if n.Opts.Manual {
		f()
		return
	}
	wg.Go(f)
}

// Stopping reports whether Close has begun to end the loops.
func (n *Process) Stopping() bool {
	select {
	case <-n.Stop:
		return true
	default:
		return false
	}
}

// UntilClosed returns a context that ends when the node is closed.
func (n *Process) UntilClosed() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	n.Stopped.Go(func() {
		<-n.Stop
		cancel()
	})
	return ctx
}

// LoopState reports whether one of a node's event loops or hooks is making progress.
type LoopState struct {
	// Name is the loop's name, such as owner-0, syncer or ticker. For a hook, Name
	// has the form "hook RoleChanged".
	Name string
	// Stalled is how long the loop has made no progress. It stays 0 until the loop has been stuck
	// for longer than its work can normally take.
	Stalled time.Duration
}

// LoopStates returns the state of the node's event loops and hooks, except Hooks.Opening. It does
// not wait for a stalled loop or hook. With Options.Manual, it has only the hooks. The groups'
// appliers count as one loop, which is stalled if any of them is.
func (n *Process) LoopStates() []LoopState {
	var all []LoopState
	for _, t := range n.Watchdog.Tasks() {
		if i := slices.IndexFunc(all, func(l LoopState) bool { return l.Name == t.Name }); i >= 0 {
			all[i].Stalled = max(all[i].Stalled, t.Stalled())
			continue
		}
		all = append(all, LoopState{Name: t.Name, Stalled: t.Stalled()})
	}
	return all
}

// AddLoop makes a loop that lasts as long as the node. REQUIRES: the loops have not started.
func (n *Process) AddLoop(name string, timeout time.Duration, turn func() bool) *loop.Loop {
	l := n.NewLoop(name, timeout, turn)
	n.loops = append(n.loops, l)
	return l
}

// ReplaceLinkLoops publishes the loops that send to the present peers.
func (n *Process) ReplaceLinkLoops(loops []*loop.Loop) { n.linkLoops.Store(&loops) }

// AllLoops returns the node's current event loops. The set changes when peers are added or removed.
func (n *Process) AllLoops() []*loop.Loop { return slices.Concat(n.loops, *n.linkLoops.Load()) }

// Background runs f on a goroutine that Close waits for.
func (n *Process) Background(f func()) { n.Stopped.Go(f) }

// BeginClose tells long calls that Close waits for them.
func (n *Process) BeginClose() { n.closeBegun.Store(true) }

// IsClosing reports whether Close was called.
func (n *Process) IsClosing() bool { return n.closeBegun.Load() }

// StopLoops ends the loops, and waits for all goroutines. unblock runs in between, to end what a loop may wait for.
func (n *Process) StopLoops(unblock func()) {
	close(n.Stop)
	unblock()
	n.Stopped.Wait()
	n.Watchdog.Close()
}
