package node

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"

	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/vfs"
)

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
	// directory's UUID. A node takes part in its groups only if Admitted or Joined is
	// set.
	Admitted bool
	// Joined is set if the directory was created to join a running cluster. Such a node does not
	// count as one of the cluster's initial members, even if Options.Peers lists its ID.
	Joined bool
	// Groups lists the groups for which a replica was created in the directory, sorted by ID. A
	// group stays listed even if its files are lost, so that the node can detect the loss.
	Groups []HeldGroup
	// Timeline is the Raft term in which the cluster began after the latest [Restore] or kv.Recover.
	// It is 0 if the cluster was never restored or recovered.
	Timeline Term
	// SupersededBy is 0 unless this node has learned that the cluster was recovered without it (see
	// kv.Recover). SupersededBy is then the Raft term in which the recovered cluster began. See
	// ErrSuperseded.
	SupersededBy Term
}

// MemberID returns the ID under which the node is a member of its groups. That ID equals the Node
// field, unless Rejoined is set.
func (id *Identity) MemberID() NodeID {
	return (&datadir.Identity{Node: id.Node, Directory: id.Directory, Rejoined: id.Rejoined}).MemberID()
}

// ReadIdentity reads the file that stores a node's [Identity] in the data directory dir, and
// modifies nothing. A nil fsys selects the operating system's file system. If the file does not
// exist, the error wraps fs.ErrNotExist.
func ReadIdentity(fsys vfs.FS, dir string) (*Identity, error) {
	id, err := admission.ReadIdentity(fsys, dir)
	if err != nil {
		return nil, err
	}
	return &Identity{
		Cluster: id.Cluster, Node: id.Node, Directory: id.Directory, Rejoined: id.Rejoined, Admitted: id.Admitted,
		Joined: id.Joined, Groups: id.Groups, Timeline: id.Timeline, SupersededBy: id.SupersededBy,
	}, nil
}

// ClusterID returns the hash of a cluster's name that its files carry: the first 16 bytes of the name's
// SHA-256. For the ID that tells clusters of the same name apart, see [Node.Lineage].
func ClusterID(name string) [16]byte { return config.ClusterID(name) }

// Reinstate lets a node serve again that has stopped on a peer's word, with [ErrSuperseded] or
// [ErrOtherCluster]. The same cluster can't stop it a second time. Use it if the peer was a trial, or
// belongs to a cluster that you have given up. The node must not be running. A nil fsys selects the
// operating system's file system.
//
// If the node's cluster refuses writes because it was formed beside an older one, reinstating one member is enough.
func Reinstate(fsys vfs.FS, dir string) error { return instance.Reinstate(fsys, dir) }

// Restore builds a node's directory from backed-up replicas. It returns the restored cluster's
// timeline, which is the Raft term in which that cluster begins (see [Node.Timeline]). Entries keep
// their indexes and positions. The restored node is the only member of each group, so opening the
// node starts a working single-node cluster. Other nodes join the restored cluster with empty
// directories, and can have any IDs. Nodes that still hold the original cluster's data are refused.
//
// Restore streams its input and verifies the log's checksum chain. If Restore fails, it removes the
// data that it has written. If a crash leaves the restore incomplete, Open refuses the directory;
// run Restore again. Unless TrustClock is set, Restore fails if the clock is more than a minute
// behind the time of a group's last entry.
func Restore(ctx context.Context, opts RestoreOptions) (timeline Term, err error) {
	return instance.Restore(ctx, opts)
}
