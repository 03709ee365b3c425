package node

import (
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
)

// Each group keeps files open. A node that has none left accepts no connection, so nobody could drop a group.

// checkFilesToCreate fails if this node would get a new group for which it has too few files. No nodes means all.
func (n *Node) checkFilesToCreate(s *catalog.State, nodes []NodeID) error {
	if len(nodes) > 0 && !slices.Contains(nodes, n.ID()) {
		return nil
	}
	held := 0
	for i := range s.Groups {
		if g := &s.Groups[i]; !g.Dropped && s.Places(g, n.ID()) {
			held++
		}
	}
	_, most := fs.MaxGroups(fs.MaxFiles(), len(n.peers.table.Load().order))
	return n.checkGroupCount(held, most)
}

// checkFilesToOpen fails if a group that was created at run time would take the node's last files.
func (n *Node) checkFilesToOpen(id GroupID) error {
	if n.identity.clusterFile().Group(id).Placement == nil {
		return nil
	}
	most, _ := fs.MaxGroups(fs.MaxFiles(), len(n.peers.table.Load().order))
	return n.checkGroupCount(len(n.dataReplicas()), most)
}

func (n *Node) checkGroupCount(held, most int) error {
	if _, inMemory := n.opts.FS.(interface{ InMemory() }); inMemory || held < most {
		return nil
	}
	return fmt.Errorf("node %s has %d groups, and its limit of %d open files allows no more: drop a group, use streams "+
		"instead of logs, or raise that limit (ulimit -n, LimitNOFILE=)", n.ID(), held, fs.MaxFiles())
}
