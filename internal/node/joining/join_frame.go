package joining

import (
	"github.com/ledgerkv/ledgerkv/internal/cluster/witness"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// The messages of a node that joins by itself (docs/internals/format/peer-protocol.md, "Join queries"). They are JSON.

// maxJoinBytes bounds a joinQuery and a joinAnswer.
const maxJoinBytes = 1 << 20

// joinQuery is the request that a joining node repeatedly sends to every member.
type joinQuery struct {
	Groups  []joinGroup `json:"groups"`
	Replace raft.NodeID `json:"replace,omitempty"`
	// Probe is set if the node only asks whether the member knows its name; see answerProbe.
	Probe bool `json:"probe,omitempty"`
	// Accepted is set once the leader of any group has accepted the node. A member then does not
	// refuse a rejoining node just because it does not know the node's name.
	Accepted bool `json:"accepted,omitempty"`
	// Enroll asks the members of the cluster with this ID to write the node to their catalog.
	Enroll string `json:"enroll,omitempty"`
	// Locate is set, besides Probe, if a node of the cluster asks where the members are; see Locator.answer.
	Locate bool `json:"locate,omitempty"`
	// Seeds are the seeds of a member with Voters. An empty node that has one of them joins it; see noteCaller.
	Seeds []string `json:"seeds,omitempty"`
	// Origin comes with Locate; see splitWatch.meet.
	Origin origin `json:"origin,omitzero"`
	// Moves asks these members whether they agree to a new address.
	Moves map[raft.NodeID]proposedMove `json:"moves,omitempty"`
	// Recorded is set if the caller has written its record to an archive. Missed are the members whose records that
	// archive lacks.
	Recorded bool          `json:"recorded,omitempty"`
	Missed   []raft.NodeID `json:"missed,omitempty"`
	// Backup is a group whose next backup the caller waits for. Disk asks for the node's free space.
	Backup raft.GroupID `json:"backup,omitempty"`
	Disk   bool         `json:"disk,omitempty"`
	// Replica asks for the state of the node's replica of that group.
	Replica raft.GroupID `json:"replica,omitempty"`
	// Dropped asks how the node's logs of those dropped groups end.
	Dropped []raft.GroupID `json:"dropped,omitempty"`
}

// joinEntry is an EntryID.
type joinEntry struct {
	Index raft.Index `json:"index"`
	Term  raft.Term  `json:"term"`
}

// joinGroup is one group of the joining node.
type joinGroup struct {
	ID          raft.GroupID `json:"id"`
	Name        string       `json:"name"`
	Machine     bool         `json:"machine,omitempty"`
	SegmentSize uint64       `json:"segment_size"`
	// Last is the index of the last durable entry in the joining node's log.
	Last raft.Index `json:"last,omitempty"`
	// Act asks the leader to make the next membership change that the join needs.
	Act bool `json:"act,omitempty"`
	// CaughtUp is set if the node has every entry that was committed when the leader last answered.
	CaughtUp bool `json:"caught_up,omitempty"`
}

func (g joinGroup) held() model.HeldGroup {
	return model.HeldGroup{ID: g.ID, Name: g.Name, Machine: g.Machine, SegmentSize: g.SegmentSize}
}

// joinAnswer is a member's answer: a refusal, or the members and the progress of the join.
type joinAnswer struct {
	Refusal joinRefusal `json:"refusal,omitempty"`
	Text    string      `json:"text,omitempty"`
	// Node is the answering node's ID. Self is set if the caller has reached itself.
	Node raft.NodeID `json:"node,omitempty"`
	Self bool        `json:"self,omitempty"`
	// silent is set by the caller if no answer came, and timedOut if it has waited for as long as it may.
	silent, timedOut bool
	// untrusted is set by the caller if the TLS handshake has failed.
	untrusted bool
	// resolving is set by the caller if DNS has yet to answer for the address, so that nobody was asked.
	resolving bool
	// Members maps member names to peer addresses. It omits the joining and the answering node.
	Members map[raft.NodeID]string `json:"members,omitempty"`
	// Leads holds the progress of the join in each group that the answering node leads.
	Leads map[raft.GroupID]joinProgress `json:"leads,omitempty"`
	// Cluster is the answering node's lineage. Catalog is set if the node joins through the catalog, and Text
	// then says why that has to wait.
	Cluster []string `json:"cluster,omitempty"`
	Catalog bool     `json:"catalog,omitempty"`
	// Stranded is set if the node has no leader, and is prepared to start over as an empty one.
	Stranded bool `json:"stranded,omitempty"`
	// Recorded is set if the node has written its record to an archive.
	Recorded bool `json:"recorded,omitempty"`
	// Disk and Replica are set if a member of the cluster has asked for them.
	Disk    witness.Disk     `json:"disk,omitzero"`
	Replica *witness.Replica `json:"replica,omitempty"`
	// Dropped has the last entries of the logs that a member has asked for; see keptEnds.
	Dropped map[raft.GroupID]joinEntry `json:"dropped,omitempty"`
	// Restored is set if that cluster comes from a restore or recovery that is no rehearsal.
	Restored *restoredState `json:"restored,omitempty"`
	// Origin describes that cluster. Seeds are those of the answering node, if the query has any.
	Origin origin   `json:"origin,omitzero"`
	Seeds  []string `json:"seeds,omitempty"`

	// These fields answer Locate. Addresses are those of the connected peers. Only the catalog's leader sets
	// Entry, as of the catalog's Version.
	Addresses map[raft.NodeID]string `json:"addresses,omitempty"`
	Entry     catalogEntry           `json:"standing,omitempty"`
	Version   uint64                 `json:"version,omitempty"`
	Consent   consent                `json:"consent,omitempty"`

	// The remaining fields answer a probe. SameAddress: the member with the caller's name had the caller's
	// address. OldAddress is where that member was called.
	SameAddress bool       `json:"same_address,omitempty"`
	OldAddress  string     `json:"old_address,omitempty"`
	Seed        *emptySeed `json:"seed,omitempty"`
}

// isNotFrom reports whether the node with a name is known not to have answered. Some refusals have no ID.
func (a *joinAnswer) isNotFrom(name raft.NodeID) bool {
	return a.silent || (a.Node != "" && a.Node.Name() != name)
}

// joinProgress is what a leader knows about the joining node.
type joinProgress struct {
	// Added is set if the current configuration is committed and includes the joining node.
	Added  bool       `json:"added,omitempty"`
	Commit raft.Index `json:"commit"`
	// Settled is set if a rejoining node has finished in this group without becoming a voter.
	Settled bool `json:"settled,omitempty"`
	// Problem describes what blocks the join, such as a failed membership change.
	Problem string `json:"problem,omitempty"`
}

// joinRefusal is the reason why a member refuses a joining node.
type joinRefusal string

const (
	refusedForNow    joinRefusal = "later"    // this member can't help yet
	refusedSettings  joinRefusal = "settings" // the settings of one of the two nodes have to change
	refusedAlive     joinRefusal = "alive"    // the member that is to be replaced is reachable
	refusedNameTaken joinRefusal = "name"     // another directory has, or had, the node's ID
	refusedRemoved   joinRefusal = "removed"  // the node was a member and was removed
	refusedOutsider  joinRefusal = "outsider" // to a probe: the node is not an initial member
)

// isVeto reports whether the node must not join, whatever other members say.
func (r joinRefusal) isVeto() bool {
	return r == refusedAlive || r == refusedNameTaken || r == refusedRemoved
}

// isPermanent reports whether the refusal is permanent, so that waiting does not help.
func (r joinRefusal) isPermanent() bool {
	return r == refusedSettings || r == refusedNameTaken || r == refusedRemoved
}
