package node

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// This file handles the nodes of other clusters that this one meets (docs/internals/adr/0015).

// ErrOtherCluster means that a directory or a node belongs to another cluster than expected. After a write, it
// means that nothing was done; see [Node.Fenced].
var ErrOtherCluster = datadir.ErrOtherCluster

const (
	// conflictTimeouts is for how many ElectionTimeouts a node of another cluster is remembered.
	conflictTimeouts = 20
	maxConflicts     = 64
)

// successorConflict is the format of a conflict with a successor: its node and ID, this node, and rejoinAdvice.
const successorConflict = "%s is in cluster %s, which replaces this one, so %s takes no part in elections; " +
	"if %[1]s is a trial, stop it; otherwise stop %[3]s, then %[4]s"

// conflicts are the nodes that disagree with this one about who belongs to which cluster.
type conflicts struct {
	mu    sync.Mutex
	nodes map[NodeID]conflict // by name
}

type conflict struct {
	text  string
	until raft.Monotonic
	// successor: the node is at a member's address, and its cluster replaces this one.
	successor bool
}

func (c *conflicts) note(id NodeID, x conflict) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.nodes == nil || len(c.nodes) >= maxConflicts {
		c.nodes = map[NodeID]conflict{}
	}
	// The node's own calls don't show where it is.
	if old := c.nodes[id.Name()]; x.successor || !old.successor {
		c.nodes[id.Name()] = x
	}
}

func (c *conflicts) forget(id NodeID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.nodes, id.Name())
}

func (c *conflicts) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes = nil
}

// conflicts describes the current conflicts, and reports whether one is with a successor.
func (ni *nodeIdentity) conflicts() (texts []string, successor bool) {
	c := &ni.home.conflicts
	c.mu.Lock()
	defer c.mu.Unlock()
	for id, x := range c.nodes {
		if x.until <= ni.node.opts.Clock.Monotonic() {
			delete(c.nodes, id)
			continue
		}
		texts = append(texts, x.text)
		successor = successor || x.successor
	}
	slices.Sort(texts)
	return texts, successor
}

// abstains reports whether a message is a request for a vote, and this cluster has a successor.
func (ni *nodeIdentity) abstains(m *raft.Message) bool {
	if m.Type != raft.MsgPreVote && m.Type != raft.MsgVote {
		return false
	}
	_, successor := ni.conflicts()
	return successor || ni.node.witness.abstains.Load()
}

// refuseCluster acts on the hello of a node that checkCluster has refused, and returns the reason.
func (ni *nodeIdentity) refuseCluster(
	h transport.Hello, theirs identity.Greeting, dialed, empty bool, reason error,
) error {
	n := ni.node
	claimsMe := theirs.Member && theirs.Expects != [16]byte{} && theirs.Expects != n.directory
	if empty && claimsMe && !theirs.ID.IsZero() {
		ni.noteConflict(h, false, "%s of cluster %s at %s expects %s as a member; "+
			"to rejoin that cluster, add the address to the seeds", h.Node, theirs.ID, h.Address, n.opts.ID)
	}
	// A node without data has no history that could conflict with the other's.
	peerIsNew := h.Newcomer && theirs.ID.IsZero() && !claimsMe
	if empty || h.Blank || peerIsNew {
		return reason
	}
	mine := ni.clusterFile()
	relation := mine.RelationOf(theirs.Lineage, ni.timeline.current(), h.Timeline)
	switch atMember := dialed && n.hasMember(h.Node); {
	case relation == identity.Successor && atMember && h.Timeline > mine.IgnoredTimeline:
		ni.noteConflict(h, true, successorConflict, h.Node, theirs.ID, n.ID(), rejoinAdvice)
	case !theirs.ID.IsZero() && (atMember || theirs.Member):
		ni.noteConflict(h, false, "%s is in cluster %s, and %s is in cluster %s", h.Node, theirs.ID, n.ID(), mine.ID)
	}
	switch {
	case relation == identity.Predecessor || theirs.Rehearsal:
	case claimsMe:
		ni.stopIfAlone(theirs.ID, fmt.Sprintf(
			"%s knows %s as a member with another directory, so it has lost its disk and started a second cluster",
			h.Node, n.opts.ID))
	case relation == identity.Unrelated && theirs.Member:
		ni.stopIfReset(h, theirs)
	}
	if stopped := ni.timeline.superseded.Load(); stopped != nil {
		reason = *stopped
	} else if relation != identity.Unrelated {
		reason = cmp.Or(ni.admitTimeline(h, dialed), reason)
	}
	return ni.withHello(theirs, reason)
}

func (ni *nodeIdentity) noteConflict(h transport.Hello, successor bool, format string, args ...any) {
	n := ni.node
	until := n.opts.Clock.Monotonic().Add(conflictTimeouts * n.opts.ElectionTimeout)
	ni.home.conflicts.note(h.Node, conflict{fmt.Sprintf(format, args...), until, successor})
}

// withHello makes a refusal a showHello if the two nodes have different cluster IDs.
func (ni *nodeIdentity) withHello(theirs identity.Greeting, reason error) error {
	if mine := ni.clusterFile().ID; !mine.IsZero() && !theirs.ID.IsZero() && mine != theirs.ID {
		return showHello{reason}
	}
	return reason
}

// showHello is a refusal after which the transport sends this node's hello, so that the caller learns of the
// conflict, too. Transports do that for ErrOldTimeline.
type showHello struct{ error }

func (e showHello) Unwrap() []error { return []error{e.error, transport.ErrOldTimeline} }

// refuseIfOutgrown refuses a member that a sole voter does not know, as their logs may have diverged.
func (ni *nodeIdentity) refuseIfOutgrown(h transport.Hello, theirs identity.Greeting) error {
	if theirs.ID.IsZero() || !theirs.Member || ni.isMember(h.Node) || !ni.votesSomewhere() {
		return nil
	}
	ni.mu.Lock()
	stranger := ni.checkStranger(h)
	ni.mu.Unlock()
	if stranger != nil {
		ni.stopIfReset(h, theirs)
	}
	return stranger
}

// votesSomewhere reports whether the node has founded its groups, or has a vote in one.
func (ni *nodeIdentity) votesSomewhere() bool { return !ni.joined() || ni.node.isVoter(ni.node.ID()) }

// stopIfReset stops a sole voter that was reset to a copy from before its cluster grew.
func (ni *nodeIdentity) stopIfReset(h transport.Hello, theirs identity.Greeting) {
	if ni.node.runs.isForgotten(h.PeerMark) || (theirs.ID == ni.clusterFile().ID && ni.hasNoRecordOf(h)) {
		ni.stopIfAlone(theirs.ID, fmt.Sprintf("it was reset to a copy from before %s joined", h.Node))
	}
}

// hasNoRecordOf reports whether a node of this cluster has never been a member, as far as this one knows. A member
// that was removed without learning of it has left a trace.
func (ni *nodeIdentity) hasNoRecordOf(h transport.Hello) bool {
	n := ni.node
	s := n.catalog.state()
	if (ni.hasCatalog() && len(s.Nodes) == 0) || s.Node(h.Node) != nil || n.runs.remembers(h.Directory) {
		return false
	}
	if s.MayHaveForgotten() { // The marks of its peers still show a reset.
		return false
	}
	for _, r := range n.replicas() {
		for _, e := range r.ledger.Configurations() {
			if _, member := e.Configuration.Member(h.Node); member {
				return false
			}
		}
	}
	return true
}

// stopIfAlone stops a node that is the only voter of its groups.
func (ni *nodeIdentity) stopIfAlone(by identity.ID, why string) {
	n := ni.node
	ni.mu.Lock()
	allOpen := len(n.dataReplicas()) >= len(ni.stored.Groups) // A group that is not open may have other voters.
	soleVoter := allOpen && ni.isAlone() && ni.votesSomewhere()
	reinstated := slices.Contains(ni.clusterFile().Ignored, by) // The operator has overruled that cluster.
	stops := soleVoter && ni.isBound() && !reinstated
	ni.mu.Unlock()
	if stops && ni.stopReplicas(stoppedError(n.opts.Dir, why)) {
		err := ni.updateCluster(func(f *identity.File) {
			f.Stopped = why
			f.StoppedBy = by
		})
		if err != nil {
			n.opts.Logger.Error("could not record that this node has stopped; do not start it again", "err", err)
		}
	}
}

func stoppedError(dir, why string) error {
	return fmt.Errorf("%w: the node in %s belongs to a larger cluster, and has stopped: %s; its data is kept; "+
		"move the directory away and start the node with --seeds, or run ledgerkv reinstate to let it serve on its own",
		ErrOtherCluster, dir, why)
}

// Reinstate lets a node serve again that has stopped on a peer's word, with [ErrSuperseded] or
// [ErrOtherCluster]. The same cluster can't stop it a second time. Use it if the peer was a trial, or
// belongs to a cluster that you have given up. The node must not be running. A nil fsys selects the
// operating system's file system.
//
// If the node's cluster refuses writes because it was formed beside an older one, reinstating one member is enough.
func Reinstate(fsys vfs.FS, dir string) (err error) {
	fsys = cmp.Or(fsys, fs.OS)
	if _, err := ReadIdentity(fsys, dir); err != nil {
		return err
	}
	lock, err := datadir.LockStopped(fsys, dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	id, err := ReadIdentity(fsys, dir)
	if err != nil {
		return err
	}
	f, err := identity.Load(fsys, dir, id.Directory)
	if err != nil {
		return fmt.Errorf("node: %w", err)
	}
	if f.Stopped == "" && id.SupersededBy == 0 {
		return fmt.Errorf("node: no peer has stopped the node in %s; nothing was changed", dir)
	}
	if f.Stopped != "" {
		f.Ignored = append(f.Ignored, f.StoppedBy)
		f.Stopped = ""
	}
	f.IgnoredTimeline = max(f.IgnoredTimeline, id.SupersededBy)
	if err := f.Save(fsys, dir); err != nil {
		return err
	}
	id.SupersededBy = 0
	return id.save(fsys, dir)
}
