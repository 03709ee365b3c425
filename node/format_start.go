package node

import "github.com/ledgerkv/ledgerkv/ledger"

// formatState is what a replica remembers about the entry format of its group. Owner.
type formatState struct {
	// starting: the group is new and has GroupOptions.NewestFormat, and its format is not raised yet.
	starting bool
	// logged is the format that was last reported in the log, or found when the group was opened.
	logged uint32
}

func newFormatState(r *replica) formatState {
	isNew := !r.node.joined && r.ledger.Last().Index == 0
	return formatState{starting: r.opts.NewestFormat && isNew, logged: r.ledger.Format()}
}

// updateFormat logs a format that was raised, and has the leader of a new group raise its own.
// Owner.
func (r *replica) updateFormat() {
	s, active := &r.format, r.ledger.Format()
	if active != s.logged && active == r.committedFormat() {
		if active > s.logged {
			r.log.Info("the entry format was raised; releases that do not support it can no longer open this group",
				"from", s.logged, "to", active)
			s.starting = false
		}
		s.logged = active
	}
	if !s.starting || !r.leading || active != s.logged || r.core.MayReconfigure() != nil {
		return
	}
	if to := r.startFormat(); to > active {
		r.propose([]*Pending{r.node.newFormatProposal(to)}) // if it fails, the next turn tries again
	} else {
		s.starting = false
	}
}

// startFormat returns the format at which a new group starts, or 0 if the group is not new. Members
// count with the format that they last announced, so one that has stopped since does not hold the
// group back. Owner.
func (r *replica) startFormat() uint32 {
	if !r.format.starting {
		return 0
	}
	n := r.node
	format := n.foundingFormat.Load()
	for _, other := range n.replicas() { // in an older cluster, rule out no release that still works
		format = max(format, other.committedFormat())
	}
	for _, m := range r.core.Configuration().Configuration.Members {
		format = min(format, n.lastFormat(m.ID))
	}
	return format
}

// noteFounding records the newest format that all initial members know, when this process takes
// part in starting a cluster. Members that are upgraded later don't change it.
func (n *Node) noteFounding() {
	format := n.opts.Format
	for _, p := range n.opts.Peers {
		format = min(format, n.lastFormat(p.ID))
	}
	n.foundingFormat.Store(max(format, ledger.FormatInitial))
}

// lastFormat returns the highest format that a node knew when it last connected; 0 if this process
// has not met it.
func (n *Node) lastFormat(id NodeID) uint32 {
	if id == n.opts.ID {
		return n.opts.Format
	}
	n.knownNodes.mu.Lock()
	defer n.knownNodes.mu.Unlock()
	return n.knownNodes.nodes[id].lastFormat
}
