package node

import (
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
)

// SnapshotEvent says what happened to a snapshot. It is passed to the Image callback in [Hooks].
type SnapshotEvent uint8

const (
	// SnapshotMade means that the snapshot is durable on this node.
	SnapshotMade SnapshotEvent = iota
	// SnapshotSent means that a peer has received the whole snapshot.
	SnapshotSent
	// SnapshotInstalled means that a snapshot has replaced this replica's state. The snapshot came
	// from a leader, or was read from the replica's own disk during a repair.
	SnapshotInstalled
)

// reportSnapshot calls the hook for a snapshot.
func (n *Node) reportSnapshot(group GroupID, event SnapshotEvent, index Index) {
	if h := n.hooksOf(group).Image; h != nil {
		h(group, event, index)
	}
}

// reportOpening calls the hook for OpenGroup's progress, and fails with ErrClosed once the node is
// being closed.
func (r *replica) reportOpening(o Opening) error {
	if h := r.node.hooksOf(r.opts.ID).Opening; h != nil {
		h(r.opts.ID, r.opts.Name, o)
	}
	if r.node.closeBegun.Load() {
		return ErrClosed
	}
	return nil
}

// reportDropped calls the hook for lost messages.
func (n *Node) reportDropped(peer NodeID, count int) {
	if h := n.opts.Hooks.Dropped; h != nil && count > 0 {
		h(peer, count)
	}
}

// watchHooks wraps the hooks so that the watchdog reports one that does not return, and a panic is logged.
func watchHooks(n *Node, h Hooks) Hooks {
	h.RoleChanged = watchHook3(n, "RoleChanged", h.RoleChanged)
	h.Failed = watchHook3(n, "Failed", h.Failed)
	h.Damaged = watchHook3(n, "Damaged", h.Damaged)
	h.Repaired = watchHook3(n, "Repaired", h.Repaired)
	h.Flushed = watchHook3(n, "Flushed", h.Flushed)
	if f := h.Connected; f != nil {
		t := hookTask(n, "Connected")
		h.Connected = func(peer NodeID) { t.Run(func() { f(peer) }) }
	}
	h.Disconnected = watchHook2(n, "Disconnected", h.Disconnected)
	h.Refused = watchHook2(n, "Refused", h.Refused)
	h.Dropped = watchHook2(n, "Dropped", h.Dropped)
	h.Image = watchHook3(n, "Image", h.Image)
	if f := h.Opening; f != nil {
		t := &hook{callback: n.hookCallback("Opening")} // The watchdog does not know this one.
		h.Opening = func(group GroupID, name string, o Opening) { t.Run(func() { f(group, name, o) }) }
	}
	return h
}

func watchHook2[A, B any](n *Node, name string, f func(A, B)) func(A, B) {
	if f == nil {
		return nil
	}
	t := hookTask(n, name)
	return func(a A, b B) { t.Run(func() { f(a, b) }) }
}

func watchHook3[A, B, C any](n *Node, name string, f func(A, B, C)) func(A, B, C) {
	if f == nil {
		return nil
	}
	t := hookTask(n, name)
	return func(a A, b B, c C) { t.Run(func() { f(a, b, c) }) }
}

// hookTask adds a watchdog task for a hook. With concurrent calls, the task stalls only if none of
// them returns.
func hookTask(n *Node, name string) *hook {
	t := &hook{task: watchedTask{Name: "hook " + name, Timeout: promptStep}, callback: n.hookCallback(name)}
	n.watchdog.Watch(&t.task)
	return t
}

// hookCallback returns nil with Options.Manual, whose caller turns the loops and has to see the panic.
func (n *Node) hookCallback(name string) *fault.Callback {
	if n.opts.Manual {
		return nil
	}
	return &fault.Callback{Name: "Hooks." + name, Log: n.opts.Logger}
}

// hook runs the calls of one of the Hooks.
type hook struct {
	task     watchedTask
	callback *fault.Callback
}

// Run calls f. A hook only observes, so nothing fails if it panics.
func (h *hook) Run(f func()) {
	if h.callback == nil {
		h.task.Run(f)
		return
	}
	_ = h.callback.Run(func() { h.task.Run(f) })
}

// hooksOf returns the hooks for the events of a group. The catalog has none: no caller knows its group.
func (n *Node) hooksOf(group GroupID) *Hooks {
	if group == catalog.GroupID {
		return &noHooks
	}
	return &n.opts.Hooks
}

var noHooks Hooks
