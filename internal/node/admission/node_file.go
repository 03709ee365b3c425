package admission

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// Identity records which node and cluster a data directory belongs to. It is stored in the
// directory's node file (docs/internals/format/directory.md, "Node file").
type Identity struct {
	// Cluster is the ClusterID of the cluster's name.
	Cluster [16]byte
	// Node is the node's name (Options.ID). If Rejoined is set, groups list the node under a
	// different ID; see [Identity.MemberID].
	Node      raft.NodeID
	Directory model.UUID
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
	Groups []model.HeldGroup
	// Timeline is the Raft term in which the cluster began after the latest restore or recovery.
	// It is 0 if the cluster was never restored or recovered.
	Timeline raft.Term
	// SupersededBy is 0 unless this node has learned that the cluster was recovered without it. It is then
	// the Raft term in which the recovered cluster began. See config.ErrSuperseded.
	SupersededBy raft.Term

	// restoring is set while Restore has not finished. recoveringFrom is not 0 while Recover has
	// not finished; the entries of this and later terms were written by Recover.
	restoring      bool
	recoveringFrom raft.Term
	// needsCatalog keeps older releases out once a group was created at run time or dropped.
	needsCatalog bool
}

// MemberID returns the ID under which the node is a member of its groups. That ID equals the Node
// field, unless Rejoined is set.
func (id *Identity) MemberID() raft.NodeID {
	return id.file().MemberID()
}

// Pin records a peer's directory UUID, as this node first saw it.
type Pin struct {
	Node      raft.NodeID
	Directory model.UUID
}

// ReadIdentity reads the node file in dir. A nil fsys selects the operating system's file system.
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
		id.Groups = append(id.Groups, model.HeldGroup(g))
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

// Save durably replaces the node file in dir.
func (id *Identity) Save(fsys fs.FS, dir string) error { return id.file().Save(fsys, dir) }

// LoadIdentity reads the node file. If there is none and the directory holds no groups yet, it returns a new identity,
// which OpenJournal saves.
func LoadIdentity(
	fsys fs.FS, dir string, cluster [16]byte, self raft.NodeID, join bool, newUUID func() model.UUID,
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
		return &Identity{Cluster: cluster, Node: self, Directory: newUUID(), Joined: join}, nil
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

// pinned returns the directory that is pinned for a peer.
func (id *Identity) pinned(peer raft.NodeID) (model.UUID, bool) {
	for _, p := range id.Pins {
		if p.Node == peer {
			return p.Directory, true
		}
	}
	return model.UUID{}, false
}

// withPin returns a copy with one more pin.
func (id *Identity) withPin(peer raft.NodeID, dir model.UUID) *Identity {
	next := *id
	next.Pins = append(slices.Clone(id.Pins), Pin{peer, dir})
	slices.SortFunc(next.Pins, func(a, b Pin) int { return cmp.Compare(a.Node, b.Node) })
	return &next
}

// withGroup returns a copy with one more group.
func (id *Identity) withGroup(g model.HeldGroup) *Identity {
	next := *id
	next.Groups = append(slices.Clone(id.Groups), g)
	slices.SortFunc(next.Groups, func(a, b model.HeldGroup) int { return cmp.Compare(a.ID, b.ID) })
	return &next
}

// Directories returns the directories of the node and of its pins.
func (id *Identity) Directories() map[raft.NodeID]model.UUID {
	all := map[raft.NodeID]model.UUID{}
	for _, p := range id.Pins {
		all[p.Node] = p.Directory
	}
	all[id.MemberID()] = id.Directory
	return all
}

// RewriteNodeFile repairs the node file from memory. It refuses to overwrite that of another directory, which may have
// been mounted in this one's place.
func (gate *Gate) RewriteNodeFile() error {
	n := gate.node
	gate.mu.Lock()
	defer gate.mu.Unlock()
	if found, err := ReadIdentity(n.Opts.FS, n.Opts.Dir); err == nil && found.Directory != n.Directory() {
		return errors.New("the node file is that of another directory")
	}
	return gate.stored.Save(n.Opts.FS, n.Opts.Dir)
}

// CheckNodeFile reads the node file for the scrubber, and returns an error if it is damaged or another directory's.
// The file is too small to count toward the scrubber's rate, so the number of bytes is 0.
func (gate *Gate) CheckNodeFile() (int, error) {
	n := gate.node
	id, err := ReadIdentity(n.Opts.FS, n.Opts.Dir)
	if err == nil && id.Directory != n.Directory() {
		err = fmt.Errorf("node: %s belongs to the directory %v, expected %v",
			path.Join(n.Opts.Dir, datadir.NodeFile), id.Directory, n.Directory())
	}
	return 0, err
}

// NodeFile returns the content of the node file, which must not be modified.
func (gate *Gate) NodeFile() *Identity {
	gate.mu.Lock()
	defer gate.mu.Unlock()
	return gate.stored
}

// editIdentity durably changes the node file. mu is held.
func (gate *Gate) editIdentity(edit func(*Identity)) error {
	n := gate.node
	next := *gate.stored
	edit(&next)
	if err := next.Save(n.Opts.FS, n.Opts.Dir); err != nil {
		return fmt.Errorf("node %s could not write its node file: %w", n.ID(), err)
	}
	gate.stored = &next
	return nil
}

// checkUsable refuses a directory that must not serve.
func (id *Identity) checkUsable(dir string) error {
	switch {
	case id.restoring && !id.Joined: // otherwise see discardLoaded
		return datadir.InterruptedRestore(dir)
	case id.recoveringFrom != 0:
		return fmt.Errorf("node: the recovery of %s was interrupted; run it again (ledgerkv recover)", dir)
	case id.SupersededBy != 0:
		return supersededError(dir, id.SupersededBy)
	}
	return nil
}
