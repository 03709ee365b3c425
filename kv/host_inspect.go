package kv

import (
	"cmp"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/witness"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/node"
)

// This file describes a replica to the node that replaces its group (docs/internals/adr/0023).

// describeReplica does not block.
func (h *Host) describeReplica(id node.GroupID) (r witness.Replica) {
	var g HostedGroup
	groups := h.Groups()
	if i := slices.IndexFunc(groups, func(x HostedGroup) bool { return x.ID == id }); i >= 0 {
		g = groups[i]
	}
	err := g.Err
	if g.Group != nil {
		err = cmp.Or(g.Group.Role().Err, g.Group.Serving())
	}
	var held int64
	switch {
	case err != nil:
		r.Problem = err.Error()[:min(len(err.Error()), catalog.MaxReasonBytes)]
	case g.Group != nil:
		r.Serves = followsLeader(g.Group)
		if g.Store != nil {
			held = kvmachine.MemoryOf(kvmachine.Of(g.Group)).Live
		}
	}
	r.Memory = h.memory.roomInsteadOf(held)
	r.NoArchive = h.opts.Archive.Storage == nil
	r.NoKey = h.opts.Archive.Decrypt == nil
	return r
}

// followsLeader reports whether a replica leads, or has applied an entry of its leader. A majority has then opened
// the group.
func followsLeader(g *node.Group) bool {
	role := g.Role()
	term, err := g.Ledger().TermAt(g.Applied())
	return role.Ready || (role.Leader != "" && err == nil && term == role.Term)
}

// roomInsteadOf returns the memory for a store that takes the place of one with held bytes, or 0 if there is no limit.
func (m *hostMemory) roomInsteadOf(held int64) uint64 {
	p := m.plan.Load()
	if !m.inMemory || p.capacity == 0 {
		return 0
	}
	live, _ := m.budget.Data()
	return uint64(max(held+max(p.capacity-live, 0), 1)) // A node above its limit can still have what it has now.
}
