package model

import "time"

// NodeStatus is a node's status, as reported by its client port, its admin page /status, and
// "ledgerkv status -o json". A node that runs an older release may not know some fields of
// NodeStatus and GroupStatus. Those fields are zero.
type NodeStatus struct {
	ID      string        `json:"id"`
	PID     int64         `json:"pid"`
	Version string        `json:"version"`
	Client  string        `json:"client"`
	Peer    string        `json:"peer"`
	Admin   string        `json:"admin"`
	Dir     string        `json:"dir"`
	Groups  []GroupStatus `json:"groups"`
	// Format is the highest entry format (docs/operations/upgrading.md) that the node supports.
	Format uint32 `json:"format,omitempty"`
	// Unready lists why the node is not ready, one reason per line. Each group's own reasons are in
	// GroupStatus.Unready.
	Unready string `json:"unready,omitempty"`
	// DiskFree and DiskTotal are the free and total bytes of the device that holds the node's
	// directory. Requests counts the requests answered since the node started, through the client
	// port, the etcd port or the embedded API. It excludes status and metrics requests.
	// UptimeSeconds is the time since the node started.
	DiskFree      uint64 `json:"disk_free,omitempty"`
	DiskTotal     uint64 `json:"disk_total,omitempty"`
	Requests      uint64 `json:"requests,omitempty"`
	UptimeSeconds uint64 `json:"uptime_seconds,omitempty"`
	// Warning lists problems that do not make the node unready, one per line. Each group's own
	// problems are in GroupStatus.Warning.
	Warning string `json:"warning,omitempty"`
	// Etcd is the address of the node's etcd port, or empty if it has none.
	Etcd string `json:"etcd,omitempty"`
	// Cluster is what this node knows about its cluster, without asking other nodes. It is nil while the
	// node is being opened.
	Cluster *ClusterInfo `json:"cluster,omitempty"`
	// Auth is true if the node serves no data to unauthenticated clients.
	Auth bool `json:"auth,omitempty"`
	// Problems are those that this node sees in itself and in its cluster, the most severe first. They include
	// the reasons in Unready and Warning.
	Problems []Problem `json:"problems,omitempty"`
}

// GroupStatus is a replica's state.
type GroupStatus struct {
	ID     uint64 `json:"id"`
	Name   string `json:"name"`
	Role   string `json:"role"`
	Term   uint64 `json:"term"`
	Leader string `json:"leader"`
	// Commit is the index of the last entry that this node knows to be committed. Applied is the
	// index of the last entry that the node has applied. Synced is the index of the last entry that
	// the node has flushed to disk.
	Commit  uint64 `json:"commit"`
	Applied uint64 `json:"applied"`
	Synced  uint64 `json:"synced"`
	// First and Last are the indexes of the log's first and last entries. Position is the byte
	// position at which the log ends, and Checksum is a running checksum of all entries up to that
	// position.
	First    uint64 `json:"first"`
	Last     uint64 `json:"last"`
	Position uint64 `json:"position"`
	Checksum uint32 `json:"checksum"`
	// Ready is true if the replica is the leader and has applied all entries of earlier leaders.
	Ready    bool `json:"ready"`
	DiskFull bool `json:"disk_full,omitempty"`
	// Problem, if set, is why the replica is stopped, stalled or not yet in service.
	Problem string `json:"problem,omitempty"`
	// Engine, Revision and Compacted are set only for a store. Engine names the store's storage
	// engine. Revision is the latest revision that the replica has applied. Compacted is the oldest
	// readable revision, or 0 before the first compaction.
	Engine    string   `json:"engine,omitempty"`
	Revision  uint64   `json:"revision,omitempty"`
	Compacted uint64   `json:"compacted,omitempty"`
	Members   []Member `json:"-"`
	// Format is the group's active entry format (docs/operations/upgrading.md).
	Format uint32 `json:"format,omitempty"`
	// Unready lists why the replica fails the admin port's /readyz check. Unlike the field Ready,
	// that check does not require the replica to be the leader. Warning lists problems that do not
	// fail /readyz.
	Unready string `json:"unready,omitempty"`
	Warning string `json:"warning,omitempty"`
	// LogBytes is the size of the replica's retained log.
	LogBytes uint64 `json:"log_bytes,omitempty"`
	// LastTerm is the term of the entry at Last.
	LastTerm uint64 `json:"-"`
}

// Member is a member of a group.
type Member struct {
	ID string
	// Peer is the address to which other nodes connect. Client is the address to which clients
	// connect. Client is empty if unknown.
	Peer     string
	Client   string
	Voter    bool
	Priority uint16
	// WasVoter and Leaves describe a joint configuration, which is the transition from an old set
	// of voters to a new set. WasVoter is true if the member is in the old set. Leaves is true if
	// the member will be removed when the joint configuration ends.
	//
	// Promote is true for a learner that will become a voter once it has caught up. Replaces, if
	// set, names another member, which will be removed when this learner becomes a voter.
	WasVoter, Leaves, Promote bool
	Replaces                  string
	// Directory is the UUID that identifies the node's data directory. It is empty until the
	// group's membership configuration records the UUID.
	Directory []byte
	// Known is true if Match and Heard are set. Only the leader reports those two fields. Match is
	// the last index that the leader knows to be on the member's disk. Heard is the time since the
	// member last answered the leader. For the leader itself, Heard is 0. Heard also restarts from
	// 0 when the leader changes or an idle group becomes active.
	Known bool
	Match Index
	Heard time.Duration
}
