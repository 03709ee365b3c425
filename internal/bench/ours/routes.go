package ours

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/indexed"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// A baseline of release 0.9 or earlier is built without this file, because it has no Host.DB.

var _ indexed.Routed = (*cluster)(nil)

var (
	indexedRows = table.New[string, row]("indexed-rows")
	_           = table.Index(indexedRows, "cost", func(r row) int { return r.Cost })
)

// putRouted does a load.IndexedPut or a load.HandlePut on the leader's node.
func (c *cluster) putRouted(ctx context.Context, op *load.Op) error {
	e, ok := c.calls.(*embedded)
	if !ok {
		return load.ErrUnsupported
	}
	leader, err := e.leader(ctx, 0)
	if err != nil {
		return err
	}
	if op.Kind == load.IndexedPut {
		r := row{Owner: "alice", State: "queued", Cost: int(binary.BigEndian.Uint16(op.Value)), Payload: op.Value}
		return indexedRows.On(leader.store).Put(ctx, string(op.Key), r)
	}
	_, err = e.leads[0].Load().local.Load().host.DB(leader.Name()).Put(ctx, op.Key, op.Value)
	return err
}

// Handle implements indexed.Routed.
func (c *cluster) Handle(ctx context.Context) (indexed.Reader, error) {
	db := c.seats[0].local.Load().host.DB(groupName(false, 0))
	return reader{db}, table.Prepare(ctx, db, users)
}

// QueryInTx implements indexed.Routed.
func (c *cluster) QueryInTx(ctx context.Context, org int64) (found int, err error) {
	err = kv.Read(ctx, c.replica(0), func(tx *kv.Tx) (err error) {
		found, err = countRows(usersByOrg.Where(org).RowsIn(tx))
		return err
	})
	return found, err
}

// CountInTx implements indexed.Routed.
func (c *cluster) CountInTx(ctx context.Context) (rows int, err error) {
	err = kv.Read(ctx, c.replica(0), func(tx *kv.Tx) (err error) {
		rows, err = users.Query().CountIn(tx)
		return err
	})
	return rows, err
}

// PutWithTTL implements indexed.Routed.
func (c *cluster) PutWithTTL(ctx context.Context, rows []indexed.User, ttl time.Duration) error {
	return kv.Update(ctx, c.replica(0), func(tx *kv.Tx) error {
		for _, u := range rows {
			users.PutWith(tx, u.ID, u, table.PutOptions{TTL: ttl})
		}
		return nil
	})
}
