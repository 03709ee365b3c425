package node

import (
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// formatState raises the entry format of a group. Owner.
type formatState struct {
	r        *replica
	driver   coreDriver
	core     *raft.Core
	ledger   *ledger.Ledger
	proposer *proposer

	// starting: the group is new and has GroupOptions.NewestFormat, and its format is not raised yet.
	starting bool
	// logged is the format that was last reported in the log, or found when the group was opened.
	logged uint32
	// wasEmpty: the log had no entries when the group was opened.
	wasEmpty bool
}

// needsStartFormat reports whether the group is new, or its first start was interrupted.
func (r *replica) needsStartFormat() bool {
	f := r.node.identity.clusterFile()
	isNew := r.ledger.Last().Index == 0 && (!r.node.identity.joined() || r.life.dormant.Load())
	interrupted := r.ledger.Format() == ledger.FormatInitial && (f.Format > 0 || f.CreatedAtRunTime(r.opts.ID))
	return r.opts.NewestFormat && (isNew || interrupted)
}

// update logs a raised format, and makes the leader of a new group raise the group's format.
func (s *formatState) update() {
	active := s.ledger.Format()
	if active != s.logged && active == s.r.committedFormat() {
		if active > s.logged {
			s.logRaise(active)
			s.starting = false
		}
		s.logged = active
	}
	if !s.starting || !s.driver.leads() || active != s.logged || s.core.MayReconfigure() != nil {
		return
	}
	if to := s.startFormat(); to > active {
		s.proposer.propose([]*Pending{s.r.node.newFormatProposal(to)}) // if it fails, the next turn tries again
	} else {
		s.starting = false
	}
}

// startFormat returns the format at which a new group starts, or 0 if the group is not new. Members
// count with the format that they last announced, so one that has stopped since does not hold the
// group back.
func (s *formatState) startFormat() uint32 {
	if !s.starting {
		return 0
	}
	n := s.r.node
	format := max(n.identity.foundingFormat.Load(), n.identity.clusterFile().Format)
	for _, other := range n.replicas() { // in an older cluster, don't exclude a release that still works
		format = max(format, other.committedFormat())
	}
	for _, m := range s.core.Configuration().Configuration.Members {
		known := n.lastFormat(m.ID)
		if known == 0 && n.identity.isBound() { // It has been down since this process began.
			known = max(catalogFormat, n.identity.clusterFile().Format)
		}
		format = min(format, known)
	}
	return format
}

// noteFounding records the newest format that all initial members know, when this process takes
// part in starting a cluster. Members that are upgraded later don't change it.
func (ni *nodeIdentity) noteFounding() {
	n := ni.node
	format := n.opts.Format
	for _, p := range n.opts.Peers {
		format = min(format, n.lastFormat(p.ID))
	}
	ni.foundingFormat.Store(max(format, ledger.FormatInitial))
}

// lastFormat returns the highest format that a node knew when it last connected; 0 if this process
// has not met it.
func (n *Node) lastFormat(id NodeID) uint32 {
	if id == n.ID() {
		return n.opts.Format
	}
	return n.knownNodes.get(id).lastFormat
}

func (s *formatState) logRaise(to uint32) {
	if s.wasEmpty && s.r.opts.NewestFormat && s.logged == ledger.FormatInitial { // Every new group begins this way.
		s.r.log.Debug("the new replica has its entry format", "format", to)
		return
	}
	s.r.log.Info("the entry format was raised; releases that do not support it can no longer open this group",
		"from", s.logged, "to", to)
}
