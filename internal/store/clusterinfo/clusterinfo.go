package clusterinfo

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Settings is the content of node.Placement.Settings. The fields are those of model.NewGroup.
type Settings struct {
	KeepBytes    uint64        `json:"keep_bytes,omitempty"`
	KeepFor      time.Duration `json:"keep_for_ns,omitempty"`
	KeepHistory  time.Duration `json:"keep_history_ns,omitempty"`
	HistoryBytes uint64        `json:"history_bytes,omitempty"`
}

// Placement returns the placement of a new group.
func Placement(g model.NewGroup) node.Placement {
	text, _ := json.Marshal(Settings{g.KeepBytes, g.KeepFor, g.KeepHistory, g.HistoryBytes}) // Numbers can't fail.
	return node.Placement{Replicas: g.Replicas, Settings: string(text)}
}

// SettingsOf decodes a group's settings. It ignores fields that a later release has added.
func SettingsOf(p *node.Placement) (s Settings, err error) {
	if p.Settings == "" {
		return s, nil
	}
	if err := json.Unmarshal([]byte(p.Settings), &s); err != nil {
		return Settings{}, fmt.Errorf("expected the settings of a store or a log, found %.80q: %w", p.Settings, err)
	}
	return s, nil
}

// Of returns what a node knows about its cluster, without asking other nodes.
func Of(n *instance.Node) model.ClusterInfo {
	c := n.Cluster()
	info := model.ClusterInfo{ID: c.ID, Lineage: n.Lineage(), Conflicts: c.Conflicts, Voters: c.Voters}
	info.CatalogVoters, _ = labels(c.Catalog)
	if c.Unavailable != nil {
		info.Unavailable = c.Unavailable.Error()
	}
	if c.Waiting != nil {
		info.Waiting = c.Waiting.Error()
	}
	for _, g := range c.Groups {
		info.Groups = append(info.Groups, Group(g))
	}
	if len(c.Nodes) == 0 && len(c.Groups) > 0 { // The catalog will begin with the lowest group's members.
		for _, m := range c.Groups[0].Members.Members {
			c.Nodes = append(c.Nodes, node.ClusterNode{ID: m.ID, Address: m.Address, Voter: m.Voter || m.Promote})
		}
	}
	var all raft.Configuration
	for _, x := range c.Nodes {
		all.Members = append(all.Members, raft.Member{ID: x.ID})
	}
	slices.SortFunc(all.Members, func(a, b raft.Member) int { return cmp.Compare(a.ID, b.ID) })
	for _, x := range c.Nodes {
		info.Nodes = append(info.Nodes, model.NodeInfo{
			ID: string(Label(all, x.ID)), Peer: PeerAddress(n, x.ID, x.Address), Voter: x.Voter,
			ReplacedBy: string(Label(all, x.ReplacedBy)), Zone: x.Zone, Leaving: x.Leaving, Absent: x.Absent,
		})
	}
	return info
}

// Group converts one group.
func Group(g node.ClusterGroup) model.GroupInfo {
	info := model.GroupInfo{
		ID: uint64(g.ID), Name: g.Name, Log: !g.Machine, Declared: g.Placement == nil, Starting: g.Starting,
		IntendedVoters: g.IntendedVoters,
	}
	info.Voters, info.Learners = labels(g.Members)
	if g.Placement != nil {
		s, _ := SettingsOf(g.Placement) // The hosts that open the group report the error.
		info.Replicas = g.Placement.Replicas
		info.KeepBytes = s.KeepBytes
		info.KeepFor = s.KeepFor
		info.KeepHistory = s.KeepHistory
		info.HistoryBytes = s.HistoryBytes
	}
	return info
}

func labels(c raft.Configuration) (voters, learners []string) {
	for _, m := range c.Members {
		if m.Voter {
			voters = append(voters, string(Label(c, m.ID)))
		} else {
			learners = append(learners, string(Label(c, m.ID)))
		}
	}
	return voters, learners
}
