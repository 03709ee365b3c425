package node

import (
	"slices"
	"time"
)

// How long a step of a loop may take before the loop counts as stalled.
//
// A node with a stalled loop fails its /healthz, and Kubernetes then restarts the process, by
// default after three failures ten seconds apart. That helps against a deadlock or a hook that
// blocks. It does harm if the loop would have continued: the node has to recover and catch up, and
// the long step begins again. So each limit is longer than the longest normal step.
const (
	// promptStep is for loops that do no I/O: owners, the peers loop, the ticker; and for hooks. The
	// bound is short, as a stalled owner stops all its groups.
	promptStep = 10 * time.Second
	// deviceStep is for a disk, a socket or a machine. Kernels retry for half a minute or more before
	// they report a broken device, and a large flush to a slow device can take as long.
	// liveness_disk.go detects a disk that hangs much sooner and moves leadership.
	deviceStep = time.Minute
	// fillStep is for the snapshots loop. A state machine may work for minutes after it was filled
	// from a snapshot, for instance to build an index. A restart would only make it begin again.
	fillStep = 10 * time.Minute
)

// waitsForSpace exempts the loops that call a state machine from the watchdog while an engine waits
// for space on a full disk, as a restart would free none.
func (n *Node) waitsForSpace(t *watchedTask) bool {
	return t.Timeout > promptStep && n.engines.waiting.Load()
}

// LoopState reports whether one of a node's event loops (see [Loop]) or callbacks (see [Hooks]) is
// making progress.
type LoopState struct {
	// Name is the loop's name, such as owner-0, syncer or ticker. For a callback in [Hooks], Name
	// has the form "hook RoleChanged".
	Name string
	// Stalled is how long the loop has made no progress. It stays 0 until the loop has been stuck
	// for longer than its work can normally take.
	Stalled time.Duration
}

// LoopStates returns the state of the node's event loops and hooks, except Hooks.Opening. It does
// not wait for a stalled loop or hook. With Options.Manual, it has only the hooks. The groups'
// appliers count as one loop, which is stalled if any of them is.
func (n *Node) LoopStates() []LoopState {
	var all []LoopState
	for _, t := range n.watchdog.Tasks() {
		if i := slices.IndexFunc(all, func(l LoopState) bool { return l.Name == t.Name }); i >= 0 {
			all[i].Stalled = max(all[i].Stalled, t.Stalled())
			continue
		}
		all = append(all, LoopState{Name: t.Name, Stalled: t.Stalled()})
	}
	return all
}
