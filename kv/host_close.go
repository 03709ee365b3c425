package kv

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/host/handover"
)

// Close shuts the host down gracefully. It cancels the running calls of [Store.WhileOpen]. With
// [Options.Voters], it hands this node's vote to a spare.
// It transfers leadership to other nodes ([Host.HandOver]). It then lets client requests and writes in
// flight finish, takes a last backup if it archives continuously, and takes a snapshot of each B-tree store that
// would otherwise replay much of its log. It then stops the background jobs ([Host.Go]), and closes the node. Later
// reads and writes fail with ErrClosed.
//
// While a group would have no majority without the nodes that are closing, and a node that stays is copying it, Close
// waits as long as the copies make progress, and keeps taking backups. It returns an error that names the groups
// after a minute without progress, if the nodes that got the copies are too few, or if [Host.Stop] cuts the wait short.
// Keep the node's directory then.
//
// With an archive, Close returns an error if it leaves acknowledged writes with neither the archive nor a running
// replica. It first retries the last backup for a minute, unless the archive refuses it or has vanished. The writes
// are still in the node's directory. If no other voter keeps running, Close also finishes the archive's overdue
// snapshots, renewals and pruning, without a limit.
//
// The waits for votes, WhileOpen calls, leadership transfers, requests, writes, backup and snapshots have timeouts;
// see docs/guides/hosting.md. Unless a timeout expires or a group loses its quorum, Close makes no write fail
// with ErrUncertain, on this node or any other.
//
// Close interrupts a running [Host.Open]. Further calls of Close wait for the first call and return
// the same error.
func (h *Host) Close() error {
	h.closeOnce.Do(func() {
		defer h.flushLog() // last, because every step logs
		h.closeErr = h.runner.Close()
	})
	return h.closeErr
}

// Stop shuts the host down like [Host.Close], but does not transfer leadership. It may interrupt
// requests, so writes in flight may fail with ErrUncertain. No acknowledged write is lost. Stop takes
// no last backup. Use it to cut a running Close short.
func (h *Host) Stop() error {
	h.life.EndGraceful()
	return h.Close()
}

// HandOver tries to transfer the leadership of each group that this node leads to another voter,
// and logs the outcome. It blocks for at most two seconds. Close calls HandOver. Call HandOver
// yourself if the node should stop leading before your program shuts down its own ports.
func (h *Host) HandOver(ctx context.Context) {
	if n := h.runningNode(); n != nil {
		handover.Leadership(ctx, n, h.log)
	}
}

func (h *Host) whileOpen(ctx context.Context, do func(context.Context) error) error {
	return h.life.WhileOpen(ctx, do)
}
