package overview

import (
	"time"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Cluster is the state of a cluster as one node sees it.
type Cluster struct {
	Cluster string `json:"cluster"`
	// ID is the ID of the reporting node's cluster, or empty if it has none yet.
	ID string `json:"cluster_id,omitempty"`
	// Node is the ID of the reporting node. Time is when that node last polled the other nodes.
	Node string    `json:"node"`
	Time time.Time `json:"time"`
	// Problems lists the most severe problems first.
	Problems []Problem `json:"problems"`
	// Nodes are the cluster's nodes, sorted by ID.
	Nodes  []Node  `json:"nodes"`
	Groups []Group `json:"groups"`
	// EntriesPerSecond and BytesPerSecond are the rates at which the logs grow, summed over all
	// groups. RequestsPerSecond is summed over all nodes. It counts requests to the client and etcd
	// ports, as well as calls to embedded stores. Requests for status or metrics are not counted.
	EntriesPerSecond  float64 `json:"entries_per_second"`
	BytesPerSecond    float64 `json:"bytes_per_second"`
	RequestsPerSecond float64 `json:"requests_per_second"`
	// Tables is the latest result of Options.Tables.
	Tables []Table `json:"tables,omitempty"`

	entries, bytes, requests series
}

// The states of a node.
const (
	// StateReady means that the node and all its replicas are ready.
	StateReady = "ready"
	// StateUnready means that the node responds but is not ready; Cluster.Problems has the reasons.
	StateUnready = "unready"
	// StateAway means that the node is unreachable.
	StateAway = "away"
	// StateUnknown means that the node's status is not available. Either the node has not been
	// polled yet, or polling fails although the node is running, or the reporting node has stopped polling.
	// Node.Error says why polling fails.
	StateUnknown = "unknown"
)

// Node is a node of the cluster.
type Node struct {
	ID    string `json:"id"`
	State string `json:"state"`
	// AwaySince is when an unreachable node was last heard from.
	AwaySince time.Time `json:"away_since,omitzero"`
	// Error is the reason why the node could not be polled.
	Error string `json:"error,omitempty"`
	// Leads is the number of groups that the node leads.
	Leads int `json:"leads"`
	// Behind is the largest number of log entries by which any of the node's replicas lags; see
	// [Replica.Behind].
	Behind            uint64  `json:"behind"`
	RequestsPerSecond float64 `json:"requests_per_second"`
	// Answered is when the node last reported its Status. Until the first report, Status holds only
	// the node's ID and any known addresses.
	Answered time.Time        `json:"answered,omitzero"`
	Status   model.NodeStatus `json:"status"`

	// groups indexes the groups of Status by ID.
	groups   map[uint64]*model.GroupStatus
	late     bool
	denied   bool
	requests series
}

// Group is a group of the cluster.
type Group struct {
	ID   uint64 `json:"id"`
	Name string `json:"name"`
	// Engine is the storage engine of a store. It is empty if the group is not a store.
	Engine string `json:"engine,omitempty"`
	// Leader is the leader's node ID, or empty if the responding nodes know no current leader. Term, Commit
	// and LogBytes are 0 if no node with a replica responds.
	Leader           string    `json:"leader"`
	Term             uint64    `json:"term"`
	Commit           uint64    `json:"commit"`
	LogBytes         uint64    `json:"log_bytes"`
	EntriesPerSecond float64   `json:"entries_per_second"`
	BytesPerSecond   float64   `json:"bytes_per_second"`
	Replicas         []Replica `json:"replicas"`

	entries series
}

// Replica is one node's replica of a group.
type Replica struct {
	Node string `json:"node"`
	// Role is the replica's last known role, such as leader or follower. Up is true if the
	// replica's node answers status requests.
	Role string `json:"role"`
	Up   bool   `json:"up"`
	// Behind is the number of entries in the leader's log that this replica has not flushed to
	// disk. If the group has no leader, the replica is compared with the longest log among the
	// group's replicas. Behind is 0 if the lag is unknown, which it can be unless Up is true.
	Behind uint64 `json:"behind"`

	late bool
}

// Problem is something that needs an operator's attention.
type Problem struct {
	// Severity is "problem" or "warning".
	Severity string `json:"severity"`
	// Nodes and Groups name the affected nodes and groups. Groups is empty if the problem concerns
	// whole nodes.
	Nodes  []string `json:"nodes"`
	Groups []string `json:"groups"`
	// Text describes the problem.
	Text string `json:"text"`
	// Code and Next are as in [model.Problem].
	Code string `json:"code"`
	Next string `json:"next"`
}

// The severities.
const (
	SeverityProblem = "problem"
	SeverityWarning = "warning"
)

// Table is an additional table on the cluster page; see Options.Tables.
type Table struct {
	Title   string   `json:"title"`
	Columns []string `json:"columns"`
	// Rows have one cell for each column. A cell is a string or an integer.
	Rows [][]any `json:"rows"`
	// Empty is the text to show if there are no rows.
	Empty string `json:"-"`
}
