package node

import (
	"cmp"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/codec"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/offline/rebuild"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file binds a directory to its cluster, and keeps other clusters out (docs/internals/adr/0015).

// clusterState is what a node knows about its cluster. Any goroutine may read it.
type clusterState struct {
	// file is the content of the cluster file. It is immutable, and replaced under nodeIdentity.mu.
	file atomic.Pointer[identity.File]
	// expected is Options.ClusterID. startedEmpty: the directory had no cluster when this process began.
	expected     identity.ID
	startedEmpty bool
	// restarted: the directory had groups when this process began.
	restarted bool
	conflicts conflicts
}

func (ni *nodeIdentity) clusterFile() *identity.File { return ni.home.file.Load() }

func (ni *nodeIdentity) isBound() bool { return !ni.clusterFile().ID.IsZero() }

func (ni *nodeIdentity) hasCatalog() bool { return ni.clusterFile().Catalog != nil }

// loadCluster reads the cluster file, and completes what a crash has left undone in the node file.
func (ni *nodeIdentity) loadCluster() error {
	n := ni.node
	ni.home.file.Store(&identity.File{Directory: n.directory})
	if err := ni.discardLoaded(); err != nil {
		return err
	}
	f, err := identity.Load(n.opts.FS, n.opts.Dir, n.directory)
	if err != nil {
		return fmt.Errorf("node: %w", err)
	}
	if !f.ID.IsZero() && f.Timeline < ni.stored.Timeline { // An older release has recovered the directory.
		d := rebuild.Dir{FS: n.opts.FS, Path: n.opts.Dir, ID: ni.stored.file()}
		if f, err = d.BeginCluster(f, ni.stored.Timeline, false); err != nil {
			return fmt.Errorf("node: %w", err)
		}
	}
	ni.home.expected, _ = identity.Parse(n.opts.ClusterID)
	alone := len(n.opts.Peers) == 1 && len(n.opts.Seeds) == 0 && !ni.joined()
	switch {
	case f.Stopped != "" && f.Stopped != fencedMark:
		return stoppedError(n.opts.Dir, f.Stopped)
	case f.ID.IsZero() && ni.stored.needsCatalog:
		return fmt.Errorf(`node: %s has lost its file %s; nothing was changed; `+
			`see docs/operations/recovery.md, "A file is damaged"`,
			n.opts.Dir, identity.FileName)
	case f.Matches(ni.home.expected):
	case !f.ID.IsZero():
		return fmt.Errorf("%w: %s belongs to cluster %s, expected %s; nothing was changed",
			ErrOtherCluster, n.opts.Dir, f.ID, ni.home.expected)
	case alone && len(ni.stored.Pins) == 0:
		return fmt.Errorf("%w: %s has no data of cluster %s, and no seeds to join it through; "+
			"mount the right disk, or restore a backup", ErrOtherCluster, n.opts.Dir, ni.home.expected)
	}
	ni.home.file.Store(f)
	if f.Stopped == fencedMark {
		n.split.refuseWrites(f.StoppedBy)
	}
	ni.home.restarted = len(ni.stored.Groups) > 0
	ni.home.startedEmpty = f.ID.IsZero()
	retired := func(g HeldGroup) bool { return f.Group(g.ID).Retired != 0 }
	if f.Timeline <= ni.stored.Timeline && !slices.ContainsFunc(ni.stored.Groups, retired) {
		return nil
	}
	return ni.editIdentity(func(id *Identity) {
		id.Timeline = max(id.Timeline, f.Timeline)
		id.Groups = slices.DeleteFunc(slices.Clone(id.Groups), retired)
	})
}

// editIdentity durably changes the node file. ni.mu is held.
func (ni *nodeIdentity) editIdentity(edit func(*Identity)) error {
	n := ni.node
	next := *ni.stored
	edit(&next)
	if err := next.save(n.opts.FS, n.opts.Dir); err != nil {
		return fmt.Errorf("node %s could not write its node file: %w", n.ID(), err)
	}
	ni.stored = &next
	return nil
}

// editCluster durably changes the cluster file. ni.mu is held.
func (ni *nodeIdentity) editCluster(edit func(*identity.File)) error {
	n := ni.node
	next := ni.clusterFile().Clone()
	edit(next)
	if next.Equal(ni.clusterFile()) {
		return nil
	}
	// An older release would ignore a placement, a tombstone or a stop.
	if (next.HasManagedGroups() || next.Stopped != "") && !ni.stored.needsCatalog {
		if err := ni.editIdentity(func(id *Identity) { id.needsCatalog = true }); err != nil {
			return err
		}
	}
	if err := next.Save(n.opts.FS, n.opts.Dir); err != nil {
		return fmt.Errorf("node %s could not write its cluster file: %w", n.ID(), err)
	}
	ni.home.file.Store(next)
	n.catalog.announce()
	return nil
}

// updateCluster is editCluster for a caller that does not hold ni.mu.
func (ni *nodeIdentity) updateCluster(edit func(*identity.File)) error {
	ni.mu.Lock()
	defer ni.mu.Unlock()
	return ni.editCluster(edit)
}

// checkBind returns an error unless the directory belongs, or may belong, to a cluster.
func (ni *nodeIdentity) checkBind(l identity.Lineage) error {
	mine := ni.clusterFile().ID
	if mine == l.ID || (mine.IsZero() && l.Matches(ni.home.expected)) {
		return nil
	}
	return fmt.Errorf("%w: node %s expects cluster %s, found %s",
		ErrOtherCluster, ni.node.ID(), cmp.Or(mine, ni.home.expected), l.ID)
}

// bind ties the directory to a cluster for good. ni.mu is held.
func (ni *nodeIdentity) bind(l identity.Lineage, timeline Term) error {
	if err := ni.checkBind(l); err != nil || ni.isBound() {
		return err
	}
	err := ni.editCluster(func(f *identity.File) {
		f.Lineage = l
		f.Timeline = timeline
	})
	if err == nil {
		ni.node.opts.Logger.Debug("the directory belongs to a cluster now", "cluster_id", l.ID.String())
	}
	return err
}

// isEmpty reports whether the node has taken part in no cluster. ni.mu is held.
func (ni *nodeIdentity) isEmpty() bool { return !ni.isBound() && (!ni.admitted() || ni.isBlank()) }

// recordedDirectory returns the directory that a pin or a configuration has for an ID, or zero. member
// reports whether that ID shares a group with this node. ni.mu is held.
func (ni *nodeIdentity) recordedDirectory(id NodeID) (directory [16]byte, member bool) {
	n := ni.node
	directory, _ = ni.stored.pinned(id)
	for _, r := range n.replicas() {
		if m, ok := r.configuration.Load().Configuration.Member(id); ok {
			directory = cmp.Or(directory, m.Directory)
			member = member || r.isMember()
		}
	}
	for _, m := range n.snapshots.repairs.members() {
		if m.ID == id {
			directory = cmp.Or(directory, m.Directory)
		}
	}
	return directory, member
}

// greetCluster adds the cluster's identity to a hello. ni.mu is held.
func (ni *nodeIdentity) greetCluster(h *transport.Hello) {
	n := ni.node
	g := identity.Greeting{Lineage: ni.clusterFile().Lineage, Invites: n.knownNodes.isInvited(h.To)}
	g.Expects, g.Member = ni.recordedDirectory(h.To)
	if !ni.admitted() && !ni.joined() {
		g.Founders = identity.Of(n.opts.members(), 0)
	}
	h.Identity = string(codec.Encode(g.Code))
	h.Adopted = h.Adopted || g.Rehearsal // A rehearsal's timeline must stop no node.
}

// greetingOf returns what a hello says about its sender's cluster.
func (ni *nodeIdentity) greetingOf(h transport.Hello) (g identity.Greeting, err error) {
	err = codec.Decode([]byte(h.Identity), g.Code)
	if err != nil || len(g.Ancestors) > identity.MaxAncestors {
		return g, fmt.Errorf("the identity of node %s can't be read", h.Node)
	}
	return g, nil
}

// admitCluster refuses a node of another cluster. It binds this node if the peer may ask for that.
// proven reports whether both nodes have the same cluster ID.
func (ni *nodeIdentity) admitCluster(h transport.Hello, dialed bool) (proven bool, err error) {
	theirs, err := ni.greetingOf(h)
	if err != nil {
		return false, err
	}
	if err := ni.timeline.superseded.Load(); err != nil {
		return false, ni.withHello(theirs, *err)
	}
	ni.mu.Lock()
	err = ni.checkCluster(h, theirs)
	empty := ni.isEmpty()
	ni.mu.Unlock()
	if err != nil {
		return false, ni.refuseCluster(h, theirs, dialed, empty, err)
	}
	if err := ni.admitTimeline(h, dialed); err != nil {
		return false, err
	}
	if !theirs.ID.IsZero() {
		ni.settleTimeline()
		ni.node.locator.noteGreeting(h, theirs.Member)
	}
	ni.home.conflicts.forget(h.Node)
	return !theirs.ID.IsZero(), ni.refuseIfOutgrown(h, theirs)
}

// checkCluster compares the clusters of two nodes. ni.mu is held.
func (ni *nodeIdentity) checkCluster(h transport.Hello, theirs identity.Greeting) error {
	n := ni.node
	mine := ni.clusterFile().ID
	switch {
	case n.join.loading.Load():
		return fmt.Errorf("node %s is restoring its cluster from a backup", n.ID())
	case n.opts.Restore != nil && mine.IsZero() && !theirs.Founders.IsZero():
		return fmt.Errorf("node %s is set to restore an empty cluster from a backup, and %s is not", n.ID(), h.Node)
	case !mine.IsZero() && mine == theirs.ID:
		return nil
	case !mine.IsZero() && !theirs.ID.IsZero():
		err := fmt.Errorf("%w: node %s is in cluster %s, and %s in %s", ErrOtherCluster, h.Node, theirs.ID, n.ID(), mine)
		if n.knownNodes.isInvited(h.Node) {
			return fmt.Errorf("%w; node %s is a cluster of its own, or part of one; %s", err, h.Node, joinAdvice)
		}
		return err
	case !mine.IsZero():
		return ni.checkUnboundPeer(h, theirs)
	case !theirs.ID.IsZero():
		return ni.acceptCluster(h, theirs)
	case ni.isBlank() && !ni.home.expected.IsZero():
		return fmt.Errorf("%w: node %s expects cluster %s, and %s has no ID",
			ErrOtherCluster, n.ID(), ni.home.expected, h.Node)
	case ni.admitted() || ni.joined() || theirs.Founders.IsZero():
		return nil
	case theirs.Founders != identity.Of(n.opts.members(), 0):
		return fmt.Errorf("nodes %s and %s have different lists of initial members (Peers); %s has %q",
			h.Node, n.ID(), n.ID(), n.opts.members().Voters())
	}
	return ni.foundingVeto() // Otherwise the other founders would go ahead without this one.
}

// acceptCluster binds this node to a peer's cluster, if that cluster has recorded this directory or invites
// an empty one. ni.mu is held.
func (ni *nodeIdentity) acceptCluster(h transport.Hello, theirs identity.Greeting) error {
	n := ni.node
	recorded := theirs.Expects == n.directory
	blank := ni.isBlank()
	// Data may enter only the cluster that it comes from, which an invitation does not prove.
	belongs := recorded && h.Timeline == ni.timeline.current()
	mayEnter := blank && (recorded || theirs.Invites)
	switch {
	case !recorded && theirs.Expects != [16]byte{}:
		return fmt.Errorf("node %s is known to %s by the directory %s and now comes with %s: "+
			"its directory was wiped or replaced, or another node uses its name; "+
			wipedAdvice, n.ID(), h.Node, UUID(theirs.Expects), n.directory)
	case h.To != n.ID() && h.To != raft.None:
		return fmt.Errorf("node %s has not taken the ID %s", n.ID(), h.To)
	case !recorded && !ni.admitted() && !ni.joined() && theirs.Founders == identity.Of(n.opts.members(), 0):
		return ni.foundingVeto() // The peer has its ID from a third founder, and meets this one only now.
	case !belongs && !mayEnter:
		return fmt.Errorf("%w: node %s does not belong to the cluster of %s; %s", ErrOtherCluster, n.ID(), h.Node, joinAdvice)
	}
	err := ni.bind(theirs.Lineage, h.Timeline)
	if err == nil {
		ni.home.conflicts.clear()
	}
	switch {
	case blank && err == nil:
		ni.disconnectOthers(ErrOtherCluster)
	case !blank && fs.Shortage(err) != "": // A member with a full disk keeps its place, and binds later.
		return nil
	}
	return err
}

const joinAdvice = "to add a node to a cluster, start it with an empty directory and Join (--join)"

// checkUnboundPeer refuses a peer without a cluster ID, unless its directory is recorded here, or it is
// invited and empty. ni.mu is held.
func (ni *nodeIdentity) checkUnboundPeer(h transport.Hello, theirs identity.Greeting) error {
	n := ni.node
	directory, _ := ni.recordedDirectory(h.Node)
	founding := !ni.admitted() && ni.isInitialMember(h.Node)
	switch {
	case directory == h.Directory || theirs.Expects == n.directory:
		return nil // One of the two has recorded the other's directory, so they have run together.
	case founding:
		return nil // The initial members take the cluster's ID at different times.
	case h.Blank && n.knownNodes.isInvited(h.Node):
		return nil // It brings no data of another cluster.
	}
	if met, _ := n.knownNodes.directory(h.Node); met == h.Directory {
		return nil
	}
	return cmp.Or(ni.checkDirectory(h, false), ni.checkStranger(h),
		fmt.Errorf("%w: node %s is not a member of the cluster of %s; %s", ErrOtherCluster, h.Node, n.ID(), joinAdvice))
}
