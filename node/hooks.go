package node

import "github.com/ledgerkv/ledgerkv/internal/cluster/catalog"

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

// watchHooks wraps the hooks so that the watchdog reports one that does not return.
func watchHooks(w *watchdog, h Hooks) Hooks {
	h.RoleChanged = watchHook3(w, "RoleChanged", h.RoleChanged)
	h.Failed = watchHook3(w, "Failed", h.Failed)
	h.Damaged = watchHook3(w, "Damaged", h.Damaged)
	h.Repaired = watchHook3(w, "Repaired", h.Repaired)
	h.Flushed = watchHook3(w, "Flushed", h.Flushed)
	if f := h.Connected; f != nil {
		t := hookTask(w, "Connected")
		h.Connected = func(peer NodeID) { t.Run(func() { f(peer) }) }
	}
	h.Disconnected = watchHook2(w, "Disconnected", h.Disconnected)
	h.Refused = watchHook2(w, "Refused", h.Refused)
	h.Dropped = watchHook2(w, "Dropped", h.Dropped)
	h.Image = watchHook3(w, "Image", h.Image)
	return h
}

func watchHook2[A, B any](w *watchdog, name string, f func(A, B)) func(A, B) {
	if f == nil {
		return nil
	}
	t := hookTask(w, name)
	return func(a A, b B) { t.Run(func() { f(a, b) }) }
}

func watchHook3[A, B, C any](w *watchdog, name string, f func(A, B, C)) func(A, B, C) {
	if f == nil {
		return nil
	}
	t := hookTask(w, name)
	return func(a A, b B, c C) { t.Run(func() { f(a, b, c) }) }
}

// hookTask adds a watchdog task for a hook. With concurrent calls, the task stalls only if none of
// them returns.
func hookTask(w *watchdog, name string) *watchedTask {
	t := &watchedTask{Name: "hook " + name, Timeout: promptStep}
	w.Watch(t)
	return t
}

// hooksOf returns the hooks for the events of a group. The catalog has none: no caller knows its group.
func (n *Node) hooksOf(group GroupID) *Hooks {
	if group == catalog.GroupID {
		return &noHooks
	}
	return &n.opts.Hooks
}

var noHooks Hooks
