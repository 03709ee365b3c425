package kv

import (
	"context"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/host/handover"
	"github.com/ledgerkv/ledgerkv/internal/serve/observe"
)

// Drain prepares the node for maintenance. The node transfers the leadership of its groups to other
// nodes. Until [Host.Undrain] or a restart, the node avoids becoming a leader, and [Host.Ready]
// returns an error. The node keeps voting, replicating and serving requests. It still leads a group
// if no other node can.
//
// Drain blocks until the node leads no group. If ctx ends during that wait, Drain returns ctx's
// error and the node stays drained. Drain ignores groups that were created with one replica.
//
// In each group in which the node votes, a majority of the voters must remain without it. A voter
// counts if it responds to the leader, can store entries and is not drained. Otherwise Drain fails with
// ErrNotReady, and does not drain the node. So of several concurrent calls in a cluster, all may fail.
// To stop a node regardless, call [Host.Close], which needs no majority. Drain
// fails with ErrBusy while the audit log's queue is full (see [ObserveOptions]).
func (h *Host) Drain(ctx context.Context) error {
	n := h.runningNode()
	if n == nil {
		return fmt.Errorf("kv: can't drain a node that is not open: %w", ErrNotReady)
	}
	drain := handover.Drain{Node: n, Groups: h.groups, ElectionTimeout: h.opts.Node.ElectionTimeout}
	if err := drain.Check(ctx); err != nil {
		return err
	}
	err := h.recorder.administer(ctx, rpc.VerbDrain, "", "drain", func() error { return drain.Begin(ctx) })
	if err != nil {
		return err
	}
	return drain.Await(ctx)
}

// Undrain reverses [Host.Drain] or the command "ledgerkv drain", so that the node accepts
// leadership again. It does not block, and starts no leadership transfer.
func (h *Host) Undrain() {
	n := h.runningNode()
	if n == nil || !n.DeclinesLeadership() {
		return
	}
	// Undrain can't fail, so it adds its line even if the audit log's queue is full.
	_ = h.recorder.recordChange(context.Background(), rpc.VerbDrain, "", "undrain", func(*observe.Call) error {
		n.DeclineLeadership(false)
		return nil
	})
}
