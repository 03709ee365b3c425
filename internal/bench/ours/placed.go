package ours

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/placed"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/stream"
)

// placedCluster is a placed.Cluster.
type placedCluster struct {
	*cluster
	client  *client.Client
	workers sync.WaitGroup
	// awaited maps a store's name to a channel that its next job closes.
	awaited sync.Map
}

// startPlaced starts a placed.Cluster. For a library without Host.DB, bench/build-baseline replaces this file.
func (s *System) startPlaced(ctx context.Context, setup load.Setup) (load.Cluster, error) {
	c, err := automatic{s.name, placed.Nodes - voters}.start(ctx, setup, s.engine)
	if err != nil {
		return nil, err
	}
	remote, err := client.Open(client.Options{Endpoints: c.endpoints(), Group: tenantName(0)})
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return &placedCluster{cluster: c, client: remote}, nil
}

func (c *placedCluster) Close() error {
	defer c.workers.Wait()
	return errors.Join(c.client.Close(), c.cluster.Close())
}

func (c *placedCluster) CreateStore(ctx context.Context, number int) error {
	if err := c.createGroup(ctx, number, placed.Replicas); err != nil {
		return err
	}
	_, err := c.tenantHost(number).DB(tenantName(number)).Put(ctx, createdKey, nil)
	return err
}

func (c *placedCluster) UpdateStore(ctx context.Context, number int) error {
	return visit(ctx, c.tenantHost(number).DB(tenantName(number)), "count")
}

func (c *placedCluster) ReadEverywhere(ctx context.Context, number int) error {
	for _, s := range c.seats {
		if _, err := s.local.Load().host.DB(tenantName(number)).Get(ctx, createdKey); err != nil {
			return err
		}
	}
	return nil
}

func (c *placedCluster) Reach(ctx context.Context, by placed.Route) (placed.Calls, error) {
	name := tenantName(0)
	host, err := poll(ctx, func() (*kv.Host, bool) {
		for _, s := range c.seats {
			host := s.local.Load().host
			g := host.Group(name)
			if by == placed.RemoteDB && g == nil {
				return host, true
			}
			if by != placed.RemoteDB && g != nil && g.Role().Ready {
				return host, true
			}
		}
		return nil, false
	})
	if err != nil {
		return placed.Calls{}, err
	}
	db := func() kv.DB { return host.DB(name) } // for each call, as a service does
	switch by {
	case placed.Store:
		store := host.Store(name)
		db = func() kv.DB { return store }
	case placed.Client:
		db = func() kv.DB { return c.client }
	}
	const rows = 1024
	var updates atomic.Int64
	return placed.Calls{
		Get: func(ctx context.Context) error {
			_, err := db().Get(ctx, createdKey)
			return err
		},
		Update: func(ctx context.Context) error { return visit(ctx, db(), strconv.FormatInt(updates.Add(1)%rows, 10)) },
	}, nil
}

func (c *placedCluster) StartWorkers(ctx context.Context, stores int, workers placed.Workers) error {
	opts := stream.WorkOptions{TTL: workers.TTL, Logger: slog.New(slog.DiscardHandler)}
	if err := setSleepAfter(&opts, workers.SleepAfter); err != nil {
		return err
	}
	work := func(ctx context.Context, name string, db kv.DB) error {
		if name == groupName(false, 0) {
			return nil
		}
		return queue.Work(ctx, db, consumerName, opts, func(context.Context, stream.Job[[]byte]) error {
			if begun, ok := c.awaited.LoadAndDelete(name); ok {
				close(begun.(chan struct{}))
			}
			return nil
		})
	}
	for _, s := range c.seats {
		host := s.local.Load().host
		c.workers.Go(func() { _ = host.EachStore(context.Background(), work) }) // It returns only ErrClosed.
	}
	for number := range stores {
		if err := c.RunJob(ctx, number); err != nil {
			return err
		}
	}
	return nil
}

func (c *placedCluster) RunJob(ctx context.Context, number int) error {
	name := tenantName(number)
	begun := make(chan struct{})
	c.awaited.Store(name, begun)
	if _, err := c.tenantHost(number).DB(name).Stream(queueName).Append(ctx, nil); err != nil {
		return err
	}
	select {
	case <-begun:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
