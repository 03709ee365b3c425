package archiving

import (
	"cmp"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/witness"
	"github.com/ledgerkv/ledgerkv/internal/host/hosted"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/node"
)

// This file describes a replica to the node that replaces its group (docs/internals/adr/0023).

// describeReplica does not block.
func (l *Link) describeReplica(id node.GroupID) (r witness.Replica) {
	var g hosted.Group
	groups := l.Groups.All()
	if i := slices.IndexFunc(groups, func(x hosted.Group) bool { return x.ID == id }); i >= 0 {
		g = groups[i]
	}
	err := g.Err
	if g.Replica != nil {
		err = cmp.Or(g.Replica.Role().Err, g.Replica.Serving())
	}
	var held int64
	switch {
	case err != nil:
		r.Problem = err.Error()[:min(len(err.Error()), catalog.MaxReasonBytes)]
	case g.Replica != nil:
		r.Serves = followsLeader(g.Replica)
		if g.Store != nil {
			held = kvmachine.MemoryOf(kvmachine.Of(g.Replica)).Live
		}
	}
	r.Memory = l.Memory.RoomInsteadOf(held)
	r.NoArchive = l.Archive.Storage == nil
	r.NoKey = l.Archive.Decrypt == nil
	return r
}

// followsLeader reports whether a replica leads, or has applied an entry of its leader. A majority has then opened
// the group.
func followsLeader(g *replica.Group) bool {
	role := g.Role()
	term, err := g.Ledger().TermAt(g.Applied())
	return role.Ready || (role.Leader != "" && err == nil && term == role.Term)
}
