package admission

import (
	"cmp"
	"fmt"
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file handles the nodes of other clusters that this one meets (docs/internals/adr/0015).

const (
	// conflictTimeouts is for how many ElectionTimeouts a node of another cluster is remembered.
	conflictTimeouts = 20
	// MaxConflicts bounds the nodes of other clusters that are remembered.
	MaxConflicts = 64
)

// SuccessorConflict is the format of a conflict with a successor: its node and ID, this node, and RejoinAdvice.
const SuccessorConflict = "%s is in cluster %s, which replaces this one, so %s takes no part in elections; " +
	"if %[1]s is a trial, stop it; otherwise stop %[3]s, then %[4]s"

// conflicts are the nodes that disagree with this one about who belongs to which cluster.
type conflicts struct {
	mu    sync.Mutex
	nodes map[raft.NodeID]conflict // by name
}

type conflict struct {
	text  string
	until raft.Monotonic
	// successor: the node is at a member's address, and its cluster replaces this one.
	successor bool
}

func (c *conflicts) note(id raft.NodeID, x conflict) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.nodes == nil || len(c.nodes) >= MaxConflicts {
		c.nodes = map[raft.NodeID]conflict{}
	}
	// The node's own calls don't show where it is.
	if old := c.nodes[id.Name()]; x.successor || !old.successor {
		c.nodes[id.Name()] = x
	}
}

func (c *conflicts) forget(id raft.NodeID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.nodes, id.Name())
}

func (c *conflicts) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes = nil
}

// ForgetConflict ends the conflict with the node that has the name of id, if there is one.
func (gate *Gate) ForgetConflict(id raft.NodeID) { gate.conflicts.forget(id) }

// Conflicts describes the current conflicts, and reports whether one is with a successor.
func (gate *Gate) Conflicts() (texts []string, successor bool) {
	c := &gate.conflicts
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, x := range c.nodes {
		if x.until <= gate.node.Opts.Clock.Monotonic() {
			delete(c.nodes, id)
			continue
		}
		texts = append(texts, x.text)
		successor = successor || x.successor
	}
	slices.Sort(texts)
	return texts, successor
}

// SetAbstaining says whether the archive forbids this node to vote.
func (gate *Gate) SetAbstaining(abstains bool) { gate.abstaining.Store(abstains) }

// Abstains reports whether a message is a request for a vote, and the node must stay out of elections. That is so if
// the archive forbids it to vote, or if its cluster has a successor, beside which it would elect a second leader.
func (gate *Gate) Abstains(m *raft.Message) bool {
	if m.Type != raft.MsgPreVote && m.Type != raft.MsgVote {
		return false
	}
	_, successor := gate.Conflicts()
	return successor || gate.abstaining.Load()
}

// refuseCluster acts on the hello of a node that checkCluster has refused, and returns the reason.
func (gate *Gate) refuseCluster(
	h transport.Hello, theirs identity.Greeting, dialed, empty bool, reason error,
) error {
	n := gate.node
	expectsOther := theirs.Member && theirs.Expects != [16]byte{} && theirs.Expects != n.Directory()
	if empty && expectsOther && !theirs.ID.IsZero() {
		gate.NoteConflict(h, false, "%s of cluster %s at %s expects %s as a member; "+
			"to rejoin that cluster, add the address to the seeds", h.Node, theirs.ID, h.Address, n.Opts.ID)
	}
	// A node without data has no history that could conflict with the other's.
	peerIsNew := h.Newcomer && theirs.ID.IsZero() && !expectsOther
	if empty || h.Blank || peerIsNew {
		return reason
	}
	mine := gate.ClusterFile()
	relation := mine.RelationOf(theirs.Lineage, gate.node.Timeline(), h.Timeline)
	switch atMember := dialed && gate.HasMember(h.Node); {
	case relation == identity.Successor && atMember && h.Timeline > mine.IgnoredTimeline:
		gate.NoteConflict(h, true, SuccessorConflict, h.Node, theirs.ID, n.ID(), RejoinAdvice)
	case !theirs.ID.IsZero() && (atMember || theirs.Member):
		gate.NoteConflict(h, false, "%s is in cluster %s, and %s is in cluster %s", h.Node, theirs.ID, n.ID(), mine.ID)
	}
	switch {
	case relation == identity.Predecessor || theirs.Rehearsal:
	case expectsOther:
		gate.StopIfAlone(theirs.ID, fmt.Sprintf(
			"%s knows %s as a member with another directory, so it has lost its disk and started a second cluster",
			h.Node, n.Opts.ID))
	case relation == identity.Unrelated && theirs.Member:
		gate.stopIfReset(h, theirs)
	}
	if stopped := gate.Superseded.Load(); stopped != nil {
		reason = *stopped
	} else if relation != identity.Unrelated {
		reason = cmp.Or(gate.admitTimeline(h, dialed), reason)
	}
	return gate.withHello(theirs, reason)
}

// NoteConflict reports a disagreement with the sender of a hello for conflictTimeouts. successor says that the
// sender's cluster replaces this one; see Abstains.
func (gate *Gate) NoteConflict(h transport.Hello, successor bool, format string, args ...any) {
	n := gate.node
	until := n.Opts.Clock.Monotonic().Add(conflictTimeouts * n.Opts.ElectionTimeout)
	gate.conflicts.note(h.Node, conflict{fmt.Sprintf(format, args...), until, successor})
}

// withHello makes a refusal a showHello if the two nodes have different cluster IDs.
func (gate *Gate) withHello(theirs identity.Greeting, reason error) error {
	if mine := gate.ClusterFile().ID; !mine.IsZero() && !theirs.ID.IsZero() && mine != theirs.ID {
		return showHello{reason}
	}
	return reason
}

// showHello is a refusal after which the transport sends this node's hello, so that the caller learns of the
// conflict, too. Transports do that for ErrOldTimeline.
type showHello struct{ error }

func (e showHello) Unwrap() []error { return []error{e.error, transport.ErrOldTimeline} }

// refuseIfOutgrown refuses a member that a sole voter does not know, as their logs may have diverged.
func (gate *Gate) refuseIfOutgrown(h transport.Hello, theirs identity.Greeting) error {
	if theirs.ID.IsZero() || !theirs.Member || gate.node.IsMember(h.Node) || !gate.votesSomewhere() {
		return nil
	}
	gate.mu.Lock()
	stranger := gate.checkStranger(h)
	gate.mu.Unlock()
	if stranger != nil {
		gate.stopIfReset(h, theirs)
	}
	return stranger
}

// votesSomewhere reports whether the node is a founder, or has a vote in one.
func (gate *Gate) votesSomewhere() bool { return !gate.Joined() || gate.IsVoter(gate.node.ID()) }

// stopIfReset stops a sole voter that was reset to a copy from before its cluster grew.
func (gate *Gate) stopIfReset(h transport.Hello, theirs identity.Greeting) {
	if gate.node.Runs.IsForgotten(h.PeerMark) || (theirs.ID == gate.ClusterFile().ID && gate.hasNoRecordOf(h)) {
		gate.StopIfAlone(theirs.ID, fmt.Sprintf("it was reset to a copy from before %s joined", h.Node))
	}
}

// hasNoRecordOf reports whether a node of this cluster has never been a member, as far as this one knows. A member
// that was removed without learning of it has left a trace.
func (gate *Gate) hasNoRecordOf(h transport.Hello) bool {
	n := gate.node
	s := gate.above.Catalog()
	if (gate.HasCatalog() && len(s.Nodes) == 0) || s.Node(h.Node) != nil || n.Runs.Remembers(h.Directory) {
		return false
	}
	if s.MayHaveForgotten() { // The marks of its peers still show a reset.
		return false
	}
	for _, r := range n.Replicas() {
		for _, e := range r.Ledger.Configurations() {
			if _, member := e.Configuration.Member(h.Node); member {
				return false
			}
		}
	}
	return true
}

// StopIfAlone durably stops a node that is the only voter of its groups, because of the cluster by. A node with other
// voters keeps running, as one peer's word must not stop a working cluster.
func (gate *Gate) StopIfAlone(by identity.ID, why string) {
	n := gate.node
	gate.mu.Lock()
	allOpen := len(n.DataReplicas()) >= len(gate.stored.Groups) // A group that is not open may have other voters.
	soleVoter := allOpen && gate.isAlone() && gate.votesSomewhere()
	reinstated := slices.Contains(gate.ClusterFile().Ignored, by) // The operator has overruled that cluster.
	stops := soleVoter && gate.IsBound() && !reinstated
	gate.mu.Unlock()
	if stops && gate.node.StopReplicas(stoppedError(n.Opts.Dir, why)) {
		err := gate.UpdateCluster(func(f *identity.File) {
			f.Stopped = why
			f.StoppedBy = by
		})
		if err != nil {
			n.Opts.Logger.Error("could not record that this node has stopped; do not start it again", "err", err)
		}
	}
}

func stoppedError(dir, why string) error {
	return fmt.Errorf("%w: the node in %s belongs to a larger cluster, and has stopped: %s; its data is kept; "+
		"move the directory away and start the node with --seeds, or run ledgerkv reinstate to let it serve on its own",
		config.ErrOtherCluster, dir, why)
}
