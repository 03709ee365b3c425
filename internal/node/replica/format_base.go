package replica

import (
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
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

// reachBase raises a group that is below the base format. It runs before each turn's proposals, so that a leader
// appends no command in a lower format.
func (s *formatState) reachBase() {
	if !s.belowBase() || !s.driver.takeOutput(nil, nil) {
		return
	}
	if !s.driver.leads() {
		return
	}
	// Every present and future member supports the format, so the entry waits neither for absent members nor for a
	// membership change. Like the term's first entry, it fits into the reserve of a full disk. It is refused only
	// during a transfer of leadership, as commands are, and the next turn then tries again.
	s.proposer.propose([]*request.Pending{s.r.Node.newFormatProposal(s.r.Node.baseFormat())})
}
