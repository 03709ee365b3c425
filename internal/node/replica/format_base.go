package replica

import (
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/internal/offline/rebuild"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// formatState raises the entry format of a group. Raft loop.
type formatState struct {
	r        *Replica
	driver   coreDriver
	core     *raft.Core
	ledger   *ledger.Ledger
	proposer *proposer
}

// baseFormat returns the format that every node supports which can be a member. It is below datadir.BaseFormat only
// in tests that write the data of an older release.
func (n *Runtime) baseFormat() uint32 { return min(datadir.BaseFormat, n.Opts.Format) }

// belowBase reports whether the group has yet to be raised to the base format. A plain log and the catalog never
// are: no entry format changes what their entries mean.
func (s *formatState) belowBase() bool {
	return s.r.opts.Factory != nil && s.r.opts.ID != CatalogGroup.ID && s.ledger.Format() < s.r.Node.baseFormat()
}

// awaitsHighest reports whether the group is a store with which this process has formed a cluster, and has yet to
// get the highest format. No older release has run such a cluster, so there is none to go back to.
func (s *formatState) awaitsHighest() bool {
	n := s.r.Node
	switch {
	case s.r.machinePacker() == nil, !n.Self.FormedCluster(), s.ledger.Format() >= n.Opts.Format:
		return false
	case n.Self.MetOlder.Load():
		return false // The cluster must be able to go back to that node's release.
	case n.Self.ClusterFile().CreatedAtRunTime(s.r.opts.ID):
		return false // Its format would depend on whether its leader has restarted.
	}
	return s.ledger.Last().Term < rebuild.MinTerm // A restored store keeps the format of its backup.
}

// mayBeDue reports whether the group is below a format that a leader would activate by itself.
func (s *formatState) mayBeDue() bool { return s.belowBase() || s.awaitsHighest() }

// dueFormat returns the format that a leader activates by itself now, or 0.
func (s *formatState) dueFormat() uint32 {
	highest := s.r.Node.Opts.Format
	switch {
	case !s.driver.leads():
		return 0
	case s.awaitsHighest() && len(s.laggards(highest)) == 0:
		return highest
	case s.belowBase():
		return s.r.Node.baseFormat()
	}
	return 0
}

// raiseIfDue activates the format that is due. It runs before each turn's proposals, so that a leader appends no
// command below the base format.
func (s *formatState) raiseIfDue() {
	// The core's output may make this replica the leader, or end that.
	if !s.mayBeDue() || !s.driver.takeOutput(nil, nil) {
		return
	}
	to := s.dueFormat()
	if to == 0 {
		return
	}
	// Every member supports the format, and no node that lacks it is added after this entry. So the entry does not wait
	// for a membership change. Like the term's first entry, it fits into the reserve of a full disk. It is refused only
	// during a transfer of leadership, as commands are, and the next turn then tries again.
	s.proposer.propose([]*request.Pending{s.r.Node.newFormatProposal(to)})
}
