package monitor

import "strings"

// nodeProblem returns the text of an error of package node, or "" for nil.
func nodeProblem(err error) string {
	if err == nil {
		return ""
	}
	return strings.TrimPrefix(err.Error(), "node: ")
}

func isClone(m *Monitor) string {
	if n := m.node.Load(); n != nil {
		return nodeProblem(n.Cloned())
	}
	return ""
}

func lostDirectory(m *Monitor) string {
	if n := m.node.Load(); n != nil {
		return nodeProblem(n.DirectoryLost())
	}
	return ""
}

func recoversFromLoss(_ *Monitor, g *Group) string {
	if err := g.Group.Recovering(); err != nil {
		return "is recovering: " + nodeProblem(err)
	}
	return ""
}

func rollbacks(m *Monitor) float64 {
	if n := m.node.Load(); n != nil {
		return float64(n.Rollbacks())
	}
	return 0
}
