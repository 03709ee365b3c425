package replica

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// formatState raises the entry format of a group. Raft loop.
type formatState struct {
	r        *Replica
	driver   coreDriver
	core     *raft.Core
	ledger   *ledger.Ledger
	proposer *proposer
	// isNew is set if this process found the log empty, until a member is seen to lack this node's highest format.
	isNew bool
}

// baseFormat returns the format that every node supports which can be a member. It is below datadir.BaseFormat only
// in tests that write the data of an older release.
func (n *Runtime) baseFormat() uint32 { return min(datadir.BaseFormat, n.Opts.Format) }

// belowBase reports whether the group has yet to be raised to the base format. A plain log and the catalog never
// are: no entry format changes what their entries mean.
func (s *formatState) belowBase() bool {
	return s.r.opts.Factory != nil && s.r.opts.ID != CatalogGroup.ID && s.ledger.Format() < s.r.Node.baseFormat()
}

// belowFirst reports whether the group is a store with which this process has formed a cluster, and has yet to be raised
// to the highest format. No older release has run such a cluster, so there is none to go back to.
func (s *formatState) belowFirst() bool {
	n := s.r.Node
	switch {
	case !s.isNew, s.ledger.Format() >= n.Opts.Format, s.r.machinePacker() == nil:
		return false
	case n.Self.ClusterFile().CreatedAtRunTime(s.r.opts.ID):
		return false // Its format would depend on whether its leader has restarted.
	}
	return n.Self.FormedCluster()
}

// dueFormat returns the format that a leader activates by itself now, or 0.
func (s *formatState) dueFormat() uint32 {
	if s.belowFirst() {
		behind := s.laggards(s.r.Node.Opts.Format)
		if len(behind) == 0 {
			return s.r.Node.Opts.Format
		}
		// A cluster that has had a node of an older release must be able to go back to it.
		s.isNew = !slices.ContainsFunc(behind, func(l model.Laggard) bool { return l.Knows > 0 })
	}
	if s.belowBase() {
		return s.r.Node.baseFormat()
	}
	return 0
}

// reachBase raises a group that is below the base format, or below its first one. It runs before each turn's proposals,
// so that a leader appends no command below the base format.
func (s *formatState) reachBase() {
	to := s.dueFormat()
	if to == 0 || !s.driver.takeOutput(nil, nil) {
		return
	}
	if !s.driver.leads() {
		return
	}
	// Every member supports the format, and no node that lacks it is added after this entry. So the entry does not wait
	// for a membership change. Like the term's first entry, it fits into the reserve of a full disk. It is refused only
	// during a transfer of leadership, as commands are, and the next turn then tries again.
	s.proposer.propose([]*request.Pending{s.r.Node.newFormatProposal(to)})
}
