package service

import (
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
)

// lane returns the lane of the memory budget in which a request waits, or false if it needs no other node.
func (r *Request) lane(g Group) (budget.Lane, bool) {
	switch {
	case r.Level != nil && kvop.AllowsStale(*r.Level):
		return budget.Lane{Group: g.Name, Wait: budget.ForReplica}, lacksLevel(g, *r.Level)
	case r.Level == nil && !r.Op.has(viaLeader|atLeader|onCluster):
		return budget.Lane{}, false
	case r.Writes():
		return budget.Lane{Group: g.Name, Wait: budget.ForCommit}, true
	}
	return budget.Lane{Group: g.Name, Wait: budget.ForLeader}, true
}

// lacksLevel reports whether a read has to wait until this replica has applied more. REQUIRES: it may be stale.
func lacksLevel(g Group, level kv.ReadLevel) bool {
	if level == kv.Local || g.Replica.Serving() != nil {
		return false
	}
	d := kvmachine.DemandOf(g.Replica, level)
	return d.Round || d.Again || d.Index > g.Replica.Applied()
}

// tooManyStalled refuses a request that the memory budget doesn't let wait.
func tooManyStalled(g Group) error {
	// The client tries another node, because this one may be cut off from a majority that works.
	code := rpc.CodeUnavailable
	if g.Replica != nil && g.Replica.Role().Ready {
		code = rpc.CodeBusy // Another node would only send the request back.
	}
	return &rpc.Error{Code: code,
		Message: fmt.Sprintf("too many requests are waiting for group %q on this node; try again later", g.Name)}
}
