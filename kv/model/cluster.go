package model

import (
	"errors"
	"fmt"
	"regexp"
	"time"
)

// ErrGroupExists means that the cluster already has a group with this name. Nothing was done.
var ErrGroupExists = errors.New("a group with this name exists")

// NewGroup describes a store or a log to create on a running cluster. Only Name is required.
type NewGroup struct {
	// Name is 1 to 64 ASCII letters, digits, '.', '_' or '-', and begins with a letter or a digit.
	Name string
	// Log makes the group a log instead of a key-value store.
	Log bool
	// Replicas is the number of nodes that hold the group, and Nodes names some or all of them. The cluster
	// chooses the rest. If both are unset, the group is on all nodes, including those that join later.
	// In a cluster with automatic membership, the replicas later move to other nodes by themselves.
	Replicas int
	Nodes    []string
	// KeepBytes and KeepFor limit how much of the group's log is retained; see node.GroupOptions. Leave
	// KeepFor zero for a store. With both, a log keeps the larger amount, whereas a stream keeps the smaller.
	KeepBytes uint64
	KeepFor   time.Duration
	// KeepHistory and HistoryBytes limit how long a store's old revisions stay readable; see kv.Options.
	// Leave them zero for a log.
	KeepHistory  time.Duration
	HistoryBytes uint64
}

// GroupRecovery asks to restart a group that has lost its majority, from one surviving replica.
type GroupRecovery struct {
	// Name is that of a group with a fixed number of replicas.
	Name string
	// AcceptLoss confirms that the writes which the surviving replica lacks are given up. Without it nothing is
	// changed, and an *InvalidError describes what would be lost.
	AcceptLoss bool
}

// GroupRestore is a request to create a store or a log from the cluster's archive.
type GroupRestore struct {
	// Name is that of the new group, as in [NewGroup]. No group may have it, unless Replace is set.
	Name string
	// From is the name of the archived group. Default: Name. The form NAME@ID, as in [RestoredState], selects one
	// of the groups that have had the name.
	From string
	// Time selects the group that had that name then, and its state. Default: the latest state of the latest such
	// group, even if that was dropped.
	Time time.Time
	// AcceptLoss restores what the archive has now, without proof that nothing is missing. The result may lack the
	// last writes before the drop or Time, or be an earlier group of the name.
	AcceptLoss bool
	// Replace puts the new group in the place of the one that has the name, which serves until then. The new group
	// keeps that one's nodes and settings, and the rights of roles. The replaced group stays in the archive.
	Replace bool
	// DryRun makes the checks and describes the state that would be restored. It changes nothing.
	DryRun bool
	// Resume lets the workers, consumers and periodic jobs of a copy under another name run at once, as a rename
	// needs. Otherwise they are paused, so that the copy does not repeat the work of its source.
	Resume bool
}

// RestoredState describes the archived state with which a group begins.
type RestoredState struct {
	// From is the archived group, as NAME@ID.
	From string `json:"from"`
	// Index is that of the last restored entry of its log, and Written is that entry's time.
	Index   uint64    `json:"index"`
	Written time.Time `json:"written,omitzero"`
	// Bytes is the size of the data that each replica loads.
	Bytes uint64 `json:"bytes"`
	// Replaced is the group that had the name before, as NAME@ID, if [GroupRestore].Replace was set. A request with
	// Replace, and with this as From, returns to that group's last state.
	Replaced string `json:"replaced,omitempty"`
}

var groupName = regexp.MustCompile(`^[A-Za-z0-9][\w.-]{0,63}$`)

// Validate returns an *InvalidError for each problem, joined into one error, or nil.
func (g NewGroup) Validate() error {
	var problems []error
	add := func(field, format string, args ...any) {
		problems = append(problems, &InvalidError{Field: field, Problem: fmt.Sprintf(format, args...)})
	}
	if !groupName.MatchString(g.Name) {
		add("name", "expected 1 to 64 letters, digits, '.', '_' or '-', beginning with a letter or a digit, "+
			"found %.80q", g.Name)
	}
	if g.Replicas != 0 && g.Replicas < len(g.Nodes) {
		add("replicas", "expected at least %d, found %d", max(1, len(g.Nodes)), g.Replicas)
	}
	if g.KeepFor < 0 {
		add("retention", "expected a duration of 0 or more, found %v", g.KeepFor)
	}
	if !g.Log && g.KeepFor > 0 {
		add("retention", "expected no age limit on the log of a store; limit its history instead")
	}
	if g.Log && (g.KeepHistory != 0 || g.HistoryBytes != 0) {
		add("history", "expected no limits on the history of a log, which has no revisions")
	}
	return errors.Join(problems...)
}

// ClusterInfo is what a node knows about its cluster.
type ClusterInfo struct {
	// ID is the cluster's random ID. It is empty until the node has formed or joined a cluster. A cluster
	// from before release 0.4 gets one when its catalog begins.
	ID string `json:"id"`
	// Lineage is ID, followed by the IDs of the clusters that this one was restored or recovered from, the
	// latest first.
	Lineage []string   `json:"lineage,omitempty"`
	Nodes   []NodeInfo `json:"nodes,omitempty"`
	// Groups are all groups, including those that have no replica on this node, in the order of their IDs.
	Groups []GroupInfo `json:"groups,omitempty"`
	// CatalogVoters are the nodes of which a majority is needed to create or drop a group, or to add a node.
	CatalogVoters []string `json:"catalog_voters,omitempty"`
	// Unavailable says why such changes can't be made through this node. Nodes and Groups may then be outdated.
	Unavailable string `json:"unavailable,omitempty"`
	// Waiting says whom an empty node waits for to form a cluster or to join one.
	Waiting string `json:"waiting,omitempty"`
	// Conflicts describes the nodes that have recently disagreed with this one about their cluster.
	Conflicts []string `json:"conflicts,omitempty"`
	// Voters is the number of voters that the cluster maintains by itself, or 0 if operators manage the members.
	Voters int `json:"voters,omitempty"`
}

// NodeInfo is a member of a cluster.
type NodeInfo struct {
	// ID is the node's name. While a node rejoins, its second entry has a suffix, as in "n2~5f0c91ab".
	ID string `json:"id"`
	// Peer is the address to which other nodes connect.
	Peer string `json:"peer"`
	// Voter is false if the node is meant to be a learner.
	Voter bool `json:"voter"`
	// ReplacedBy is the node that is taking this one's place.
	ReplacedBy string `json:"replaced_by,omitempty"`
	// Zone is the node's failure domain.
	Zone string `json:"zone,omitempty"`
	// Leaving is set if the node has announced that it stops, and Absent if it has stopped answering. Both are
	// recorded only if ClusterInfo.Voters is set.
	Leaving bool `json:"leaving,omitempty"`
	Absent  bool `json:"absent,omitempty"`
}

// GroupInfo is a group of a cluster.
type GroupInfo struct {
	// ID is never used again, even if the group is dropped and another one gets its name.
	ID   uint64 `json:"id"`
	Name string `json:"name"`
	// Log is false for a store, and for a group with a program's own state machine.
	Log bool `json:"log"`
	// Declared is set if the group comes from the nodes' settings, rather than from CreateGroup.
	Declared bool `json:"declared"`
	// Starting is set until a majority of the group's voters has opened it.
	Starting bool `json:"starting,omitempty"`
	// Voters and Learners are the members that the group's leader has last reported. IntendedVoters is how
	// many voters the group is meant to have. All are zero if they are unknown.
	Voters         []string `json:"voters"`
	Learners       []string `json:"learners,omitempty"`
	IntendedVoters int      `json:"intended_voters"`
	// The remaining fields are as in [NewGroup], and zero for a declared group. Replicas is 0 for a group
	// that is on all nodes.
	Replicas     int           `json:"replicas,omitempty"`
	KeepBytes    uint64        `json:"keep_bytes,omitempty"`
	KeepFor      time.Duration `json:"keep_for_ns,omitempty"`
	KeepHistory  time.Duration `json:"keep_history_ns,omitempty"`
	HistoryBytes uint64        `json:"history_bytes,omitempty"`
	// Restored is set only in the result of RestoreGroup. After a dry run, ID is 0 and Voters may be unknown.
	Restored RestoredState `json:"restored,omitzero"`
}
