package overview

import (
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/diagnosis"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func isReady(s *model.NodeStatus) bool {
	return s.Unready == "" && !slices.ContainsFunc(s.Groups, func(g model.GroupStatus) bool {
		// A replica that is starting has no leader either, but only warns.
		return g.Unready != "" || g.Problem != "" || (g.Leader == "" && g.Warning == "")
	})
}

// isStarting reports whether a node has run too briefly to tell a lost peer from one that has yet to start.
func isStarting(s *model.NodeStatus) bool {
	return !isReady(s) && time.Duration(s.UptimeSeconds)*time.Second < fault.LastResortDelay
}

func lowOnSpace(s *model.NodeStatus) bool {
	return s.DiskTotal > 0 && float64(s.DiskFree) < diagnosis.LowSpace*float64(s.DiskTotal)
}

// addProblems sets the cluster's ID, and lists the problems that its nodes report.
func (c *Cluster) addProblems() {
	var answers []diagnosis.Answer
	starting := false
	for i := range c.Nodes {
		n := &c.Nodes[i]
		if !n.up() && n.Error == "" {
			continue // It has not been polled yet.
		}
		a := diagnosis.Answer{Status: n.Status, Failure: n.Error, Down: n.State == StateAway,
			NoPort: n.Error == errNoAddress.Error(), Denied: n.denied}
		if n.ID != c.Node {
			answers = append(answers, a)
			continue
		}
		answers = slices.Insert(answers, 0, a) // The first answer names the cluster.
		starting = isStarting(&n.Status)
		if n.Status.Cluster != nil {
			c.ID = n.Status.Cluster.ID
		}
	}
	c.Problems = []Problem{}
	for _, p := range diagnosis.Merge(answers) {
		if starting {
			p.Next = fault.WithoutLastResort(p.Next)
		}
		c.Problems = append(c.Problems, Problem{Severity: string(p.Severity), Code: p.Code, Text: p.Cause, Next: p.Next,
			Nodes: append([]string{}, p.Nodes...), Groups: append([]string{}, p.Groups...)})
	}
}
