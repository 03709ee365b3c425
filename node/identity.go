package node

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"path"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// UUID identifies a data directory. A node that restarts with a new directory has lost its votes
// and entries, so its peers refuse it under its old member ID.
type UUID [16]byte

// String returns the UUID in hexadecimal.
func (u UUID) String() string { return hex.EncodeToString(u[:]) }

// ClusterID returns the hash of a cluster's name that its files carry: the first 16 bytes of the name's
// SHA-256. For the ID that tells clusters of the same name apart, see [Node.Lineage].
func ClusterID(name string) [16]byte {
	sum := sha256.Sum256([]byte(name))
	return [16]byte(sum[:16])
}

// Identity records which node and cluster a data directory belongs to. It is stored in the
// directory's node file (docs/internals/format/directory.md, "Node file").
type Identity struct {
	// Cluster is the ClusterID of the cluster's name.
	Cluster [16]byte
	// Node is the node's name (Options.ID). If Rejoined is set, groups list the node under a
	// different ID; see [Identity.MemberID].
	Node      NodeID
	Directory UUID
	// Rejoined is set if this directory replaces the lost directory of a node with the same name. If
	// Rejoined is set, Joined is set too.
	Rejoined bool
	// Admitted is set once every other initial member (see Options.Peers) has recorded this
	// directory's UUID in a [Pin]. A node takes part in its groups only if Admitted or Joined is
	// set.
	Admitted bool
	// Joined is set if the directory was created to join a running cluster. Such a node does not
	// count as one of the cluster's initial members, even if Options.Peers lists its ID.
	Joined bool
	// Journaled is set if the directory has a journal, a write-ahead log that the node's groups
	// share. The directory's other files may be incomplete without that journal.
	Journaled bool
	// Pins holds the recorded directory UUIDs of this node's peers, sorted by node ID.
	Pins []Pin
	// Groups lists the groups for which a replica was created in the directory, sorted by ID. A
	// group stays listed even if its files are lost, so that the node can detect the loss.
	Groups []HeldGroup
	// Timeline is the Raft term in which the cluster began after the latest [Restore] or [Recover].
	// It is 0 if the cluster was never restored or recovered.
	Timeline Term
	// SupersededBy is 0 unless this node has learned that the cluster was recovered without it (see
	// [Recover]). SupersededBy is then the Raft term in which the recovered cluster began. See
	// ErrSuperseded.
	SupersededBy Term

	// restoring is set while Restore has not finished. recoveringFrom is not 0 while Recover has
	// not finished; the entries of this and later terms were written by Recover.
	restoring      bool
	recoveringFrom Term
	// needsCatalog keeps older releases out once a group was created at run time or dropped.
	needsCatalog bool
}

// MemberID returns the ID under which the node is a member of its groups. That ID equals the Node
// field, unless Rejoined is set.
func (id *Identity) MemberID() NodeID {
	return id.file().MemberID()
}

// Pin records a peer's directory UUID, as this node first saw it.
type Pin struct {
	Node      NodeID
	Directory UUID
}

// HeldGroup describes a group in a data directory. Its fields are fixed when the group is created.
type HeldGroup struct {
	ID   GroupID
	Name string
	// Machine is true for a store or your own state machine, and false for a log.
	Machine bool
	// SegmentSize is the size of the log's segments, in bytes.
	SegmentSize uint64
}

// heldGroup describes the group that these options make. REQUIRES: setDefaults.
func (o *GroupOptions) heldGroup() HeldGroup {
	return HeldGroup{ID: o.ID, Name: o.Name, Machine: o.Factory != nil, SegmentSize: o.SegmentSize}
}

// fingerprint is a hash by which nodes notice that they have opened different groups under one id.
func (g HeldGroup) fingerprint() uint16 {
	h := fnv.New32a()
	_, _ = io.WriteString(h, g.String())
	sum := h.Sum32()
	return uint16(sum ^ sum>>16)
}

// String returns the group's ID, name, kind (log-only or with a state machine) and segment size.
func (g HeldGroup) String() string {
	return datadir.Group(g).String()
}

// ReadIdentity reads the file that stores a node's [Identity] in the data directory dir, and
// modifies nothing. A nil fsys selects the operating system's file system. If the file does not
// exist, the error wraps fs.ErrNotExist.
func ReadIdentity(fsys vfs.FS, dir string) (*Identity, error) {
	f, err := datadir.ReadIdentity(cmp.Or(fsys, fs.OS), dir)
	if err != nil {
		return nil, err
	}
	id := &Identity{
		Cluster: f.Cluster, Node: f.Node, Directory: f.Directory,
		Rejoined: f.Rejoined, Admitted: f.Admitted, Joined: f.Joined, Journaled: f.Journaled,
		Timeline: f.Timeline, SupersededBy: f.SupersededBy,
		restoring: f.Restoring, recoveringFrom: f.RecoveringFrom, needsCatalog: f.NeedsCatalog,
	}
	for _, p := range f.Pins {
		id.Pins = append(id.Pins, Pin{Node: p.Node, Directory: p.Directory})
	}
	for _, g := range f.Groups {
		id.Groups = append(id.Groups, HeldGroup(g))
	}
	return id, nil
}

// file returns a copy of the identity as the node file stores it.
func (id *Identity) file() *datadir.Identity {
	f := &datadir.Identity{
		Cluster: id.Cluster, Node: id.Node, Directory: id.Directory,
		Rejoined: id.Rejoined, Admitted: id.Admitted, Joined: id.Joined, Journaled: id.Journaled,
		Timeline: id.Timeline, SupersededBy: id.SupersededBy,
		Restoring: id.restoring, RecoveringFrom: id.recoveringFrom, NeedsCatalog: id.needsCatalog,
	}
	for _, p := range id.Pins {
		f.Pins = append(f.Pins, datadir.Pin{Node: p.Node, Directory: p.Directory})
	}
	for _, g := range id.Groups {
		f.Groups = append(f.Groups, datadir.Group(g))
	}
	return f
}

func (id *Identity) save(fsys fs.FS, dir string) error { return id.file().Save(fsys, dir) }

// loadIdentity reads the node file, or creates one if the directory holds no groups yet.
func loadIdentity(
	fsys fs.FS, dir string, cluster [16]byte, self raft.NodeID, join bool, newUUID func() UUID,
) (*Identity, error) {
	id, err := ReadIdentity(fsys, dir)
	if errors.Is(err, fs.ErrNotExist) {
		switch _, err := fsys.List(path.Join(dir, datadir.GroupsDir)); {
		case err == nil:
			return nil, fmt.Errorf("node: %s holds groups but no NODE file: "+
				"it is damaged, or not a node's directory; nothing was changed", dir)
		case !errors.Is(err, fs.ErrNotExist):
			return nil, fmt.Errorf("node: looking for groups in %s: %w; nothing was changed", dir, err)
		}
		id := &Identity{Cluster: cluster, Node: self, Directory: newUUID(), Joined: join}
		return id, id.save(fsys, dir)
	}
	switch {
	case err != nil:
		return nil, err
	case id.Node != self:
		return nil, fmt.Errorf("node: %s is the directory of node %s, not of %s; nothing was changed",
			dir, id.Node, self)
	case id.Cluster != cluster:
		return nil, fmt.Errorf("node: %s belongs to another cluster (id %x, expected %x); nothing was changed: "+
			"the cluster name (--cluster) must be that of the directory's first start", dir, id.Cluster, cluster)
	case join && !id.Joined && !id.Admitted:
		return nil, fmt.Errorf("node: %s was made for an initial member of a new cluster; "+
			"a node that joins one needs an empty directory; nothing was changed", dir)
	}
	if err := id.checkUsable(dir); err != nil {
		return nil, err
	}
	// An earlier process may have been killed between renaming the file and syncing the directory. A
	// pin that was read must survive a power cut.
	if err := fsys.SyncDir(dir); err != nil {
		return nil, fmt.Errorf("node: syncing %s: %w", dir, err)
	}
	return id, nil
}

func randomUUID() (u UUID) {
	rand.Read(u[:])
	return u
}

// pinned returns the directory that is pinned for a peer.
func (id *Identity) pinned(peer raft.NodeID) (UUID, bool) {
	for _, p := range id.Pins {
		if p.Node == peer {
			return p.Directory, true
		}
	}
	return UUID{}, false
}

// withPin returns a copy with one more pin.
func (id *Identity) withPin(peer raft.NodeID, dir UUID) *Identity {
	next := *id
	next.Pins = append(slices.Clone(id.Pins), Pin{peer, dir})
	slices.SortFunc(next.Pins, func(a, b Pin) int { return cmp.Compare(a.Node, b.Node) })
	return &next
}

// withGroup returns a copy with one more group.
func (id *Identity) withGroup(g HeldGroup) *Identity {
	next := *id
	next.Groups = append(slices.Clone(id.Groups), g)
	slices.SortFunc(next.Groups, func(a, b HeldGroup) int { return cmp.Compare(a.ID, b.ID) })
	return &next
}

// GroupMismatchError reports that a group was opened with settings that differ from the settings
// stored in the data directory. Nothing was changed.
type GroupMismatchError struct {
	// Path is the path of the node file, which stores the group's settings (see [Identity]).
	Path        string
	Held, Asked HeldGroup
}

// Error lists the group's stored and requested settings, and says what to do.
func (e *GroupMismatchError) Error() string {
	return fmt.Sprintf("node: %s: this directory holds %v; the configuration says %v. "+
		"A group's id, name, kind and segment size never change: fix the configuration",
		e.Path, e.Held, e.Asked)
}

// MembersMismatchError reports that Options.Peers differs from the members that a group was created
// with. The node makes this comparison only until the group's first membership change. Nothing was
// changed.
type MembersMismatchError struct {
	// Made lists the group's original members. Asked lists the members in Options.Peers. Both are
	// sorted by ID.
	Made, Asked []NodeID
}

// Error lists the group's original members and those in Options.Peers, and says what to do.
func (e *MembersMismatchError) Error() string {
	return fmt.Sprintf("node: the group was created with the members %q; the configuration says %q. "+
		"Nodes with different member lists could commit independently of each other: "+
		"restore the original list, and change the members of the running cluster", e.Made, e.Asked)
}

// checkInitialMembers checks that a group whose members were never changed has the members that the
// options name. Once they have been changed, the options no longer count.
func (ni *nodeIdentity) checkInitialMembers(c raft.Configuration) error {
	if ni.joined() || !isFromSettings(c) {
		return nil
	}
	if asked := ni.node.opts.members(); !slices.Equal(c.Voters(), asked.Voters()) {
		return &MembersMismatchError{Made: c.Voters(), Asked: asked.Voters()}
	}
	return nil
}

// isFromSettings reports whether a configuration has members that only Options.Peers has named.
func isFromSettings(c raft.Configuration) bool {
	return len(c.Members) > 0 &&
		!slices.ContainsFunc(c.Members, func(m raft.Member) bool { return m.Directory != [16]byte{} })
}

// holdsGroup reports whether the node file lists a group. It returns an error if the group is
// listed with different settings.
func (ni *nodeIdentity) holdsGroup(asked HeldGroup) (bool, error) {
	if asked == catalogGroup {
		return ni.hasCatalog(), nil
	}
	ni.mu.Lock()
	defer ni.mu.Unlock()
	for _, g := range ni.stored.Groups {
		if g == asked {
			return true, nil
		}
		if g.ID == asked.ID || g.Name == asked.Name {
			file := path.Join(ni.node.opts.Dir, datadir.NodeFile)
			return false, &GroupMismatchError{Path: file, Held: g, Asked: asked}
		}
	}
	return false, nil
}

// recordGroup lists a group in the node file. Its files are complete and durable. REQUIRES:
// holdsGroup returned false for it.
func (ni *nodeIdentity) recordGroup(g HeldGroup) error {
	n := ni.node
	ni.mu.Lock()
	defer ni.mu.Unlock()
	next := ni.stored.withGroup(g)
	if err := next.save(n.opts.FS, n.opts.Dir); err != nil {
		return fmt.Errorf("could not record that the directory holds the group: %w", err)
	}
	ni.stored = next
	return nil
}

// openLedger opens the group's ledger. A new ledger is created and made durable before it is listed
// in the node file. A crash in between leaves an unlisted ledger, which is listed now. A ledger
// that is listed but missing was lost, with its votes and acknowledged entries, and is not
// recreated.
func (ni *nodeIdentity) openLedger(lo ledger.Options, g HeldGroup) (*ledger.Ledger, error) {
	held, err := ni.holdsGroup(g)
	if err != nil {
		return nil, err
	}
	learnsMembers := ni.joined() || ni.clusterFile().Group(g.ID).Claim != 0
	exists, err := ledger.Exists(lo)
	switch {
	case err != nil:
		return nil, err
	case held && !exists:
		return nil, &ledger.CorruptionError{Path: path.Join(lo.Dir, "GROUP"), Err: fmt.Errorf(
			"the group file is missing, and the node file says that this directory holds %v; "+
				"a new replica would lack its votes and acknowledged entries: "+
				"if the directory %s was moved, put it back", g, lo.Dir)}
	case !exists:
		var initial raft.Configuration
		if !learnsMembers {
			initial = ni.node.opts.members()
		}
		if err := ledger.Create(lo, initial); err != nil {
			return nil, err
		}
	}
	l, err := ledger.Open(lo)
	if err != nil {
		return nil, err
	}
	if learnsMembers && isFromSettings(l.Base().Configuration) { // it may have been undecided when it created the ledger
		err = l.ForgetMembers()
	}
	if err == nil && !held {
		err = ni.recordGroup(g)
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}
