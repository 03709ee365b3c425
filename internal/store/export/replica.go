package export

import (
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// OfReplica returns a source for the snapshots and records of one replica, which the caller must
// close. Describe does not work on it: the caller sets the Commit of the returned state instead.
func OfReplica(g *replica.Group) (*Source, archive.GroupState) {
	group := archive.Group{ID: g.ID(), Name: g.Name(), Kind: kindOf(g), SegmentSize: g.Ledger().SegmentSize()}
	return &Source{Groups: []Group{{ID: g.ID(), Name: g.Name(), Replica: g}}}, archive.GroupState{Group: group}
}
