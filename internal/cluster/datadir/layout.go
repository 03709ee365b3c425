package datadir

import (
	"fmt"
	"path"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// The entries of a data directory.
const (
	NodeFile    = "NODE"
	LockFile    = "LOCK"
	JoinedFile  = "JOINED"
	RunsFile    = "RUNS"
	PromiseFile = "PROMISE"
	GroupsDir   = "groups"
	CatalogDir  = "catalog"
	EnginesDir  = "engines"
	// SecondRunsFile is a copy of RunsFile. It is ignored if that is missing.
	SecondRunsFile = "RUNS2"
	// ArchivedFile names the cluster and the archive of the last backup that the node has seen.
	ArchivedFile = "ARCHIVED"
	// StagingDir holds replicas that a recovery is building, and ReplacedDir those that it has replaced.
	StagingDir  = "recovering"
	ReplacedDir = "replaced"
)

// The entries of a replica's directory, besides those of its ledger.
const (
	SnapshotsDir = "images"
	EnginePrefix = "engine-"
	// DroppedFile marks a replica of a dropped group whose files are deleted, although the node file lists it.
	DroppedFile = "DROPPED"
)

const (
	// Incarnation is part of a group's identity in its files. It never changes: a new timeline continues
	// the old one's checksum chain.
	Incarnation = 1
	// HighestFormat is the highest entry format that this release supports.
	HighestFormat = 10
	// BaseFormat is the highest entry format that the previous release supports. No older release can be a member, so
	// a leader activates this format without asking, and that rules out no supported downgrade.
	BaseFormat = 9
	// RetainFormat is the first entry format in which a state machine may retain entries.
	RetainFormat = 6
)

// ReplicaName returns the name of a group's directory in GroupsDir.
func ReplicaName(id raft.GroupID) string { return fmt.Sprintf("%016x", uint64(id)) }

// Replica returns the directory of a group's replica in the data directory dir.
func Replica(dir string, id raft.GroupID) string {
	if id == catalog.GroupID {
		return path.Join(dir, CatalogDir)
	}
	return path.Join(dir, GroupsDir, ReplicaName(id))
}

// Snapshots returns the directory of a replica's snapshots.
func Snapshots(replicaDir string) string { return path.Join(replicaDir, SnapshotsDir) }

// Place returns the location of a replica's state machine in an engine epoch.
func Place(replicaDir string, id raft.GroupID, epoch uint64) statemachine.Place {
	return statemachine.Place{Group: uint64(id), Epoch: epoch,
		Dir: path.Join(replicaDir, fmt.Sprintf("%s%08x", EnginePrefix, epoch))}
}
