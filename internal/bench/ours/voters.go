package ours

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/placed"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
)

// voters is how many nodes vote under automatic membership.
const voters = 3

// automatic is LedgerKV in memory with automatic membership.
type automatic struct {
	name   string
	spares int
}

// automaticSystems returns the systems with automatic membership. For a library without it,
// bench/build-baseline replaces this file, so only placed.go may use its other names.
func automaticSystems() []load.System {
	return []load.System{automatic{"ledgerkv-voters", 0}, automatic{"ledgerkv-spares", 7}}
}

// Info describes the system. It offers only puts on one group, which keeps it out of most workloads.
func (a automatic) Info() load.Info {
	info := (&System{a.name, kv.BTree}).Info()
	info.Variant = true
	info.Settings = []string{
		"engine: " + string(kv.BTree),
		fmt.Sprintf("automatic membership: %d voters and %d spares, all in the measuring process", voters, a.spares),
		"AllowJoin instead of a secret, so that the nodes use no TLS, as in the other systems",
	}
	info.Shapes = []load.Shape{load.ThreeNodes}
	info.Kinds = []load.Kind{load.Put}
	info.Groups, info.Operable, info.Delays = false, false, false
	return info
}

// Start starts a cluster, and waits until every node has its role; see load.System.
func (a automatic) Start(ctx context.Context, setup load.Setup) (load.Cluster, error) {
	if setup.Shape != load.ThreeNodes {
		return nil, load.ErrUnsupported
	}
	c, err := a.start(ctx, setup, kv.BTree)
	if err != nil {
		return nil, err
	}
	return c, nil
}

func (a automatic) start(ctx context.Context, setup load.Setup, engine kv.EngineKind) (*cluster, error) {
	c := &cluster{system: a.name, shape: setup.Shape}
	at, err := c.ports(voters + a.spares)
	if err != nil {
		return nil, err
	}
	var seeds []string
	for _, p := range at[:voters] {
		seeds = append(seeds, p.Peer)
	}
	for _, p := range at {
		s := spec{
			ID: p.ID, Dir: filepath.Join(setup.Dir, p.ID), Engine: string(engine), Groups: 1, History: setup.History,
			configure: func(o *node.Options) {
				o.Listen = p.Peer
				o.Seeds = seeds
				o.Voters = voters
				o.AllowJoin = true
			},
		}
		if setup.Shape == placed.Shape {
			s.Peers = []port{p}
			s.Serve = true
			s.Archive = filepath.Join(setup.Dir, "archive")
		}
		c.seats = append(c.seats, &memberSlot{spec: s})
	}
	if err = c.start(ctx, false); err == nil {
		err = a.awaitRoles(ctx, c)
	}
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// awaitRoles waits until all nodes are ready and know of all voters and spares.
func (a automatic) awaitRoles(ctx context.Context, c *cluster) error {
	for _, s := range c.seats {
		m := s.local.Load()
		if err := m.host.WaitJoined(ctx); err != nil {
			return err
		}
		_, err := poll(ctx, func() (struct{}, bool) {
			members := m.groups[0].Members().Configuration
			return struct{}{}, len(members.Voters()) == voters && len(members.Learners()) == a.spares
		})
		if err != nil {
			return fmt.Errorf("ours: waiting until %s sees %d voters and %d spares: %w", s.spec.ID, voters, a.spares, err)
		}
	}
	return nil
}
