package process

import (
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/loop"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// ReportSnapshot calls the hook for a snapshot.
func (n *Process) ReportSnapshot(group raft.GroupID, event model.SnapshotEvent, index raft.Index) {
	if h := n.HooksOf(group).Image; h != nil {
		h(group, event, index)
	}
}

// ReportDropped calls the hook for lost messages.
func (n *Process) ReportDropped(peer raft.NodeID, count int) {
	if h := n.Opts.Hooks.Dropped; h != nil && count > 0 {
		h(peer, count)
	}
}

// watchHooks wraps the hooks so that the watchdog reports one that does not return, and a panic is logged.
func watchHooks(n *Process, h model.Hooks) model.Hooks {
	h.RoleChanged = watchHook3(n, "RoleChanged", h.RoleChanged)
	h.Failed = watchHook3(n, "Failed", h.Failed)
	h.Damaged = watchHook3(n, "Damaged", h.Damaged)
	h.Repaired = watchHook3(n, "Repaired", h.Repaired)
	h.Flushed = watchHook3(n, "Flushed", h.Flushed)
	if f := h.Connected; f != nil {
		t := hookTask(n, "Connected")
		h.Connected = func(peer raft.NodeID) { t.run(func() { f(peer) }) }
	}
	h.Disconnected = watchHook2(n, "Disconnected", h.Disconnected)
	h.Refused = watchHook2(n, "Refused", h.Refused)
	h.Dropped = watchHook2(n, "Dropped", h.Dropped)
	h.Image = watchHook3(n, "Image", h.Image)
	if f := h.Opening; f != nil {
		t := &hook{callback: n.hookCallback("Opening")} // The watchdog does not know this one.
		h.Opening = func(group raft.GroupID, name string, o model.Opening) { t.run(func() { f(group, name, o) }) }
	}
	return h
}

func watchHook2[A, B any](n *Process, name string, f func(A, B)) func(A, B) {
	if f == nil {
		return nil
	}
	t := hookTask(n, name)
	return func(a A, b B) { t.run(func() { f(a, b) }) }
}

func watchHook3[A, B, C any](n *Process, name string, f func(A, B, C)) func(A, B, C) {
	if f == nil {
		return nil
	}
	t := hookTask(n, name)
	return func(a A, b B, c C) { t.run(func() { f(a, b, c) }) }
}

// hookTask adds a watchdog task for a hook. With concurrent calls, the task stalls only if none of
// them returns.
func hookTask(n *Process, name string) *hook {
	t := &hook{task: loop.Task{Name: "hook " + name, Timeout: PromptStep}, callback: n.hookCallback(name)}
	n.Watchdog.Watch(&t.task)
	return t
}

// hookCallback returns nil with Options.Manual, whose caller turns the loops and has to see the panic.
func (n *Process) hookCallback(name string) *fault.Callback {
	if n.Opts.Manual {
		return nil
	}
	return &fault.Callback{Name: "Hooks." + name, Log: n.Opts.Logger}
}

// hook runs the calls of one of the Hooks.
type hook struct {
	task     loop.Task
	callback *fault.Callback
}

// run calls f. A hook only observes, so nothing fails if it panics.
func (h *hook) run(f func()) {
	if h.callback == nil {
		h.task.Run(f)
		return
	}
	_ = h.callback.Run(func() { h.task.Run(f) })
}

// HooksOf returns the hooks for the events of a group. The catalog has none: no caller knows its group.
func (n *Process) HooksOf(group raft.GroupID) *model.Hooks {
	if group == catalog.GroupID {
		return &noHooks
	}
	return &n.Opts.Hooks
}

var noHooks model.Hooks
