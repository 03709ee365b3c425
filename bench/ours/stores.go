package ours

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// visits has one row in each created store.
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

// CreateStore implements load.StoreCreator.
func (c *cluster) CreateStore(ctx context.Context, number int) error {
	host, name := c.tenantHost(number), tenantName(number)
	// Creating many stores can saturate the machine. The time of any retry counts as part of the creation.
	err := untilCertain(ctx, func() error {
		_, err := host.CreateGroup(ctx, kv.NewGroup{Name: name})
		return err
	})
	if err != nil && !errors.Is(err, kv.ErrGroupExists) {
		return err
	}
	db, err := poll(ctx, func() (*kv.Store, bool) {
		db := host.Store(name)
		return db, db != nil
	})
	if err != nil {
		return err
	}
	return untilCertain(ctx, func() error {
		_, err := db.Put(ctx, []byte("created"), nil)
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
	return kv.Update(ctx, c.tenantHost(number).Store(tenantName(number)), func(tx *kv.Tx) error {
		count, err := visits.Get(tx, "count")
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return err
		}
		visits.Put(tx, "count", count+1)
		return nil
	})
}
