package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file creates and drops groups through the catalog.

var (
	// ErrGroupExists means that the cluster has a group with this name. Nothing was done.
	ErrGroupExists = catalog.ErrExists
	// ErrNoGroup means that the cluster has no group with this name.
	ErrNoGroup = errors.New("no group has this name")
)

// CreateGroup adds a group to the catalog, and blocks until a majority of its voters has opened it. It first waits
// for the nodes of a dropped group that had the name.
func (c *Loop) CreateGroup(ctx context.Context, g model.NewGroup) (model.ClusterGroup, error) {
	request := rand.Uint64() | 1
	err := c.awaitFormerNodes(ctx, g.Name, false)
	if err == nil {
		err = c.writeGroups(ctx, func(s *catalog.State) (catalog.Command, error) {
			return c.createCommand(s, g, request)
		})
	}
	var created model.ClusterGroup
	if err == nil {
		err = c.awaitCatalog(ctx, func(s *catalog.State) error {
			x := s.Named(g.Name)
			if x == nil || !x.Active || x.Dropped {
				return errors.New("it is recorded, and starts once a majority of its nodes has opened it")
			}
			for _, listed := range c.clusterGroups(s) {
				if listed.ID == x.ID {
					created = listed
				}
			}
			return unconfirmedDrop(s, g.Name) // Another group may have come and gone since the wait.
		})
	}
	if err != nil {
		return model.ClusterGroup{}, fmt.Errorf("node: creating group %q: %w", g.Name, err)
	}
	return created, nil
}

// StartCreateGroup starts the catalog write of CreateGroup for a harness, and does not block.
func (c *Loop) StartCreateGroup(g model.NewGroup) (*request.Pending, error) {
	number := (c.node.Boot + c.requests.Add(2)) | 1
	return c.submitCommand(c.createCommand(c.State(), g, number))
}

// createCommand places a new group, and returns the command that records it. request lets a repeated command
// recognize its own group.
func (c *Loop) createCommand(s *catalog.State, g model.NewGroup, request uint64) (catalog.Command, error) {
	o := config.GroupOptions{ID: 1, Name: g.Name, SegmentSize: g.SegmentSize}
	if g.Machine {
		o.Factory = &catalog.Factory{} // for the defaults of a group with any machine
	}
	o.SetDefaults()
	nodes, fixed, err := c.place(s, g)
	if len(g.Settings) > catalog.MaxSettingsBytes {
		err = fmt.Errorf("expected settings of at most %d bytes, found %d", catalog.MaxSettingsBytes, len(g.Settings))
	}
	return catalog.Command{Create: &catalog.Create{
		Definition: catalog.Definition(o.HeldGroup()), Nodes: nodes[:fixed], Request: request,
		Placement: catalog.Placement{Replicas: uint16(len(nodes)), Settings: g.Settings},
	}}, errors.Join(o.Validate(), err)
}

// DropGroup removes a group from the catalog, and blocks until the group can commit no more writes.
func (c *Loop) DropGroup(ctx context.Context, name string) error {
	var drop catalog.Command
	if _, err := c.readForDrop(ctx, name); err != nil {
		return fmt.Errorf("node: dropping group %q: %w", name, err)
	}
	err := c.writeCatalog(ctx, func(s *catalog.State) (_ catalog.Command, err error) {
		if drop.Drop == nil { // A second attempt must not drop a new group with the same name.
			drop, err = dropCommand(s, name)
		}
		return drop, err
	})
	if err == nil {
		err = c.awaitCatalog(ctx, func(s *catalog.State) error {
			if g := s.Group(*drop.Drop); !s.Stopped(g) {
				return fmt.Errorf("the drop is recorded, and ends once a majority of the group's nodes has learned "+
					"of it; %s", g.DropAdvice())
			}
			if r := c.node.Replica(drop.Drop.ID); r != nil && r.Definition() == *drop.Drop {
				return errors.New("the drop is recorded, and this node has yet to close its replica")
			}
			return nil
		})
	}
	if err != nil {
		return fmt.Errorf("node: dropping group %q: %w", name, err)
	}
	return nil
}

// StartDropGroup starts the catalog write of DropGroup for a harness, and does not block.
func (c *Loop) StartDropGroup(name string) (*request.Pending, error) {
	return c.submitCommand(dropCommand(c.State(), name))
}

func dropCommand(s *catalog.State, name string) (catalog.Command, error) {
	g := s.Named(name)
	if g == nil {
		return catalog.Command{}, ErrNoGroup
	}
	return catalog.Command{Drop: &g.Definition}, nil
}

// checkFilesToCreate fails if a node would get a new group for which it has too few files. No nodes means all.
// This node's limit stands for those of the others.
func (n *Controller) checkFilesToCreate(s *catalog.State, nodes []raft.NodeID) error {
	held := map[raft.NodeID]int{}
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
	_, most := fs.MaxGroups(fs.MaxFiles(), len(n.Links.PeerIDs()))
	for _, id := range nodes {
		if err := n.CheckGroupCount(id, held[id], most); err != nil {
			return err
		}
	}
	return nil
}
