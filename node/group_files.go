package node

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
)

// Each group keeps files open. A node that has none left accepts no connection, so nobody could drop a group.

// checkFilesToCreate fails if a node would get a new group for which it has too few files. No nodes means all.
// This node's limit stands for those of the others.
func (n *Node) checkFilesToCreate(s *catalog.State, nodes []NodeID) error {
	held := map[NodeID]int{}
	for i := range s.Groups {
		if g := &s.Groups[i]; !g.Dropped {
			for _, m := range g.Members.Members {
				held[m.ID]++
			}
		}
	}
	if len(nodes) == 0 {
		nodes = slices.Sorted(maps.Keys(held))
	}
	_, most := fs.MaxGroups(fs.MaxFiles(), len(n.peers.table.Load().order))
	for _, id := range nodes {
		if err := n.checkGroupCount(id, held[id], most); err != nil {
			return err
		}
	}
	return nil
}

// checkFilesToOpen fails if a group that was created at run time would take the node's last files.
func (n *Node) checkFilesToOpen(id GroupID) error {
	if !n.identity.clusterFile().CreatedAtRunTime(id) {
		return nil
	}
	most, _ := fs.MaxGroups(fs.MaxFiles(), len(n.peers.table.Load().order))
	return n.checkGroupCount(n.ID(), len(n.dataReplicas()), most)
}

func (n *Node) checkGroupCount(id NodeID, held, most int) error {
	if _, inMemory := n.opts.FS.(interface{ InMemory() }); inMemory || held < most {
		return nil
	}
	return fmt.Errorf("node %s has %d groups, and the limit of %d open files allows no more: drop a group, use streams "+
		"instead of logs, or raise that limit (ulimit -n, LimitNOFILE=)", id, held, fs.MaxFiles())
}
