package datadir

import (
	"errors"
	"fmt"
	"path"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/raft"
)

// ErrOtherCluster means that a directory or a node belongs to another cluster than expected.
var ErrOtherCluster = errors.New("node: another cluster")

// UUID identifies a data directory.
type UUID = [16]byte

// Identity is the content of the node file. Its public form, node.Identity, documents the fields.
type Identity struct {
	Cluster        [16]byte
	Node           raft.NodeID
	Directory      UUID
	Rejoined       bool
	Admitted       bool
	Joined         bool
	Journaled      bool
	Pins           []Pin
	Groups         []Group
	Timeline       raft.Term
	SupersededBy   raft.Term
	Restoring      bool
	RecoveringFrom raft.Term
	NeedsCatalog   bool
}

// MemberID returns the ID under which the node is a member of its groups.
func (id *Identity) MemberID() raft.NodeID {
	if id.Rejoined {
		return id.Node.WithDirectory(id.Directory)
	}
	return id.Node
}

// Pin records a peer's directory, as this node first saw it.
type Pin struct {
	Node      raft.NodeID
	Directory UUID
}

// Group describes a group in a data directory. It converts to node.HeldGroup.
type Group struct {
	ID          raft.GroupID
	Name        string
	Machine     bool
	SegmentSize uint64
}

// String describes the group. Peers compare a hash of this text, so it must not change.
func (g Group) String() string {
	kind := "log-only"
	if g.Machine {
		kind = "with a machine"
	}
	return fmt.Sprintf("group %d %q, %s, segments of %d bytes", uint64(g.ID), g.Name, kind, g.SegmentSize)
}

// ReadIdentity reads the node file. If there is none, the error wraps fs.ErrNotExist.
func ReadIdentity(fsys fs.FS, dir string) (*Identity, error) {
	name := path.Join(dir, NodeFile)
	raw, err := fs.ReadFile(fsys, name)
	if err != nil {
		return nil, fmt.Errorf("node: reading %s: %w", name, err)
	}
	id, err := decodeIdentity(raw)
	switch {
	case errors.Is(err, errUnknownFormat):
		return nil, fmt.Errorf("node: %s: %w; nothing was changed", name, err)
	case err != nil:
		return nil, fmt.Errorf("node: %s is damaged: %w; nothing was changed: "+
			`do not replace it with an older copy; see docs/operations/recovery.md, "A file is damaged"`, name, err)
	}
	return id, nil
}

// InterruptedRestore returns the error for a directory whose Identity.Restoring is set.
func InterruptedRestore(dir string) error {
	return fmt.Errorf("node: the restore into %s was interrupted; run it again", dir)
}
