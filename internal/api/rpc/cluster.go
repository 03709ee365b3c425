package rpc

import (
	"strings"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// The types of package kv/model for clusters, as messages.
type (
	// NewGroup creates a group.
	NewGroup model.NewGroup
	// GroupInfo answers NewGroup.
	GroupInfo model.GroupInfo
	// ClusterInfo answers VerbCluster.
	ClusterInfo model.ClusterInfo

	nodeInfo      model.NodeInfo
	restoredState model.RestoredState
)

// DropGroupArgs drops a group.
type DropGroupArgs struct{ Name string }

func (a *DropGroupArgs) fields(c *codec) { c.string(&a.Name) }

// RecoverGroupArgs recovers a group from the replica of the node that is asked.
type RecoverGroupArgs model.GroupRecovery

func (a *RecoverGroupArgs) fields(c *codec) {
	c.string(&a.Name)
	c.bool(&a.AcceptLoss)
}

// RestoreGroupArgs creates a group from the cluster's archive.
type RestoreGroupArgs model.GroupRestore

func (a *RestoreGroupArgs) fields(c *codec) {
	c.string(&a.Name)
	c.string(&a.From)
	c.time(&a.Time)
	c.bool(&a.AcceptLoss)
	c.bool(&a.Replace)
	c.bool(&a.DryRun)
	c.bool(&a.Resume)
}

// Verb returns the verb that carries the request. A node skips the fields that it doesn't know, so those that it must
// not ignore have verbs of their own.
func (a *RestoreGroupArgs) Verb() Verb {
	source, _, _ := strings.Cut(a.From, "@")
	switch {
	case a.DryRun:
		return VerbCheckRestore
	case a.Replace:
		return VerbReplaceGroup
	case source != "" && source != a.Name && !a.Resume:
		return VerbCopyGroup // Nodes require this verb for a copy that starts paused.
	}
	return VerbRestoreGroup
}

func (s *restoredState) fields(c *codec) {
	c.string(&s.From)
	number(c, &s.Index)
	c.time(&s.Written)
	number(c, &s.Bytes)
	c.string(&s.Replaced)
}

// RestorePart answers RestoreGroupArgs. The last part has the group, and the others report progress.
type RestorePart struct {
	// Step, Done and Total are as in fault.Progress.
	Step        string
	Done, Total uint64
	// Group has no name until the restore is complete.
	Group GroupInfo
}

func (p *RestorePart) fields(c *codec) {
	c.string(&p.Step)
	number(c, &p.Done)
	number(c, &p.Total)
	c.message(&p.Group)
}

func (g *NewGroup) fields(c *codec) {
	c.string(&g.Name)
	c.bool(&g.Log)
	c.int(&g.Replicas)
	c.strings(&g.Nodes)
	number(c, &g.KeepBytes)
	c.signedDuration(&g.KeepFor)
	c.signedDuration(&g.KeepHistory)
	number(c, &g.HistoryBytes)
}

func (g *GroupInfo) fields(c *codec) {
	number(c, &g.ID)
	c.string(&g.Name)
	c.bool(&g.Log)
	c.bool(&g.Declared)
	c.bool(&g.Starting)
	c.strings(&g.Voters)
	c.strings(&g.Learners)
	c.int(&g.IntendedVoters)
	c.int(&g.Replicas)
	number(c, &g.KeepBytes)
	c.signedDuration(&g.KeepFor)
	c.signedDuration(&g.KeepHistory)
	number(c, &g.HistoryBytes)
	c.message((*restoredState)(&g.Restored))
}

func (i *ClusterInfo) fields(c *codec) {
	c.string(&i.ID)
	c.strings(&i.Lineage)
	listAs(c, &i.Nodes, func(n *model.NodeInfo) Message { return (*nodeInfo)(n) })
	listAs(c, &i.Groups, func(g *model.GroupInfo) Message { return (*GroupInfo)(g) })
	c.strings(&i.CatalogVoters)
	c.string(&i.Unavailable)
	c.string(&i.Waiting)
	c.strings(&i.Conflicts)
	c.int(&i.Voters)
}

func (n *nodeInfo) fields(c *codec) {
	c.string(&n.ID)
	c.string(&n.Peer)
	c.bool(&n.Voter)
	c.string(&n.ReplacedBy)
	c.string(&n.Zone)
	c.bool(&n.Leaving)
	c.bool(&n.Absent)
}
