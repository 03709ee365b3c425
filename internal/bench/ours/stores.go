package ours

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// createdKey is in each created store.
var createdKey = []byte("created")

// visits counts the updates of a created store.
var visits = table.New[string, int64]("visits")

func tenantName(number int) string { return fmt.Sprint("tenant-", number) }

// tenantHost returns the host whose callers use a created store. The stores are spread over the hosts.
func (c *cluster) tenantHost(number int) *kv.Host {
	return c.seats[number%len(c.seats)].local.Load().host
}

// AwaitCatalog implements load.StoreCreator.
func (c *cluster) AwaitCatalog(ctx context.Context) error {
	for number := range c.seats {
		var last error
		_, err := poll(ctx, func() (struct{}, bool) {
			_, last = c.tenantHost(number).Cluster(ctx)
			return struct{}{}, !errors.Is(last, kv.ErrNoCatalog)
		})
		if err := errors.Join(last, err); err != nil {
			return err
		}
	}
	return nil
}

// createGroup creates a store with so many replicas, or on all nodes if that is 0.
func (c *cluster) createGroup(ctx context.Context, number, replicas int) error {
	// Creating many stores can saturate the machine. The time of any retry counts as part of the creation.
	err := untilCertain(ctx, func() error {
		_, err := c.tenantHost(number).CreateGroup(ctx, kv.NewGroup{Name: tenantName(number), Replicas: replicas})
		return err
	})
	if errors.Is(err, kv.ErrGroupExists) {
		return nil
	}
	return err
}

// CreateStore implements load.StoreCreator.
func (c *cluster) CreateStore(ctx context.Context, number int) error {
	if err := c.createGroup(ctx, number, 0); err != nil {
		return err
	}
	db, err := poll(ctx, func() (*kv.Store, bool) {
		db := c.tenantHost(number).Store(tenantName(number))
		return db, db != nil
	})
	if err != nil {
		return err
	}
	return untilCertain(ctx, func() error {
		_, err := db.Put(ctx, createdKey, nil)
		return err
	})
}

// untilCertain repeats an idempotent write while its outcome is unknown.
func untilCertain(ctx context.Context, write func() error) error {
	for {
		if err := write(); !errors.Is(err, kv.ErrUncertain) || ctx.Err() != nil {
			return err
		}
	}
}

// UpdateStore implements load.StoreCreator.
func (c *cluster) UpdateStore(ctx context.Context, number int) error {
	return visit(ctx, c.tenantHost(number).Store(tenantName(number)), "count")
}

// visit increments a row of visits.
func visit(ctx context.Context, db kv.DB, row string) error {
	return kv.Update(ctx, db, func(tx *kv.Tx) error {
		count, err := visits.Get(tx, row)
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return err
		}
		visits.Put(tx, row, count+1)
		return nil
	})
}
