package main

import (
	"context"
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

var tableOperations = []operation{
	{name: "load", calls: withStore(load)},
	{name: "rows", from: "load", readOnly: true, calls: withStore(readRows)},
	{name: "rows-by-index", from: "load", readOnly: true, calls: withStore(readByIndex)},
	{name: "rows-in-read", from: "load", readOnly: true, mayRefuse: true, calls: withStore(readInTransaction)},
	{name: "rows-in-update", from: "load", readOnly: true, mayRefuse: true, calls: withStore(readInUpdate)},
	{name: "page", from: "load", readOnly: true, mayRefuse: true, calls: withStore(readPage)},
	{name: "mirror", from: "load", readOnly: true, mayRefuse: true, calls: withStore(mirrorRows)},
	{name: "index-build", from: "load", mayRefuse: true, calls: withStore(buildIndex)},
	{name: "index-verify", from: "load", readOnly: true, calls: withStore(verifyIndex)},
	{name: "index-rebuild", from: "load", calls: withStore(rebuildIndex)},
	{name: "index-drop", from: "load", calls: withStore(dropIndex)},
	{name: "migrate", from: "load", calls: withStore(migrate)},
	{name: "query-delete", from: "load", calls: withStore(deleteByQuery)},
	{name: "table-drop", from: "load", calls: withStore(dropTable)},
	{name: "ttl-rows", mayRefuse: true, calls: withStore(putExpiringRows)},
}

type row struct {
	Number int
	Body   []byte
}

var (
	rows     = table.New[int, row]("rows")
	byNumber = table.UniqueIndex(rows, "number", func(r row) int { return r.Number })
)

func rowCount() int { return valueCount(keyMiB()) }

func load(ctx context.Context, db *kv.Store) error {
	if err := table.Prepare(ctx, db, rows); err != nil {
		return err
	}
	all := func(yield func(int, row) bool) {
		for i, value := range values(keyMiB()) {
			if !yield(i, row{i, value}) {
				return
			}
		}
	}
	return errorOf(rows.On(db).Load(ctx, all, table.BulkOptions{}))
}

func readRows(ctx context.Context, db *kv.Store) error {
	return errors.Join(take(rowCount(), rows.All(ctx, db)), errorOf(rows.Query().Count(ctx, db)))
}

func readByIndex(ctx context.Context, db *kv.Store) error {
	return take(rowCount(), byNumber.Query().Rows(ctx, db))
}

func readInTransaction(ctx context.Context, db *kv.Store) error {
	return kv.Read(ctx, db, func(tx *kv.Tx) error { return take(rowCount(), rows.Query().RowsIn(tx)) })
}

func readInUpdate(ctx context.Context, db *kv.Store) error {
	return kv.Update(ctx, db, func(tx *kv.Tx) error { return take(rowCount(), rows.Query().RowsIn(tx)) })
}

func readPage(ctx context.Context, db *kv.Store) error {
	_, _, err := rows.Query().Reverse().Page(ctx, db, 1000)
	return err
}

func mirrorRows(ctx context.Context, db *kv.Store) error {
	return errorOf(rows.Mirror(ctx, db).Sync(ctx))
}

func buildIndex(ctx context.Context, db *kv.Store) error {
	table.UniqueIndex(rows, "negated", func(r row) int { return -r.Number })
	return table.Prepare(ctx, db, rows)
}

func verifyIndex(ctx context.Context, db *kv.Store) error {
	return byNumber.Verify(ctx, db)
}

func rebuildIndex(ctx context.Context, db *kv.Store) error {
	return byNumber.Rebuild(ctx, db)
}

func dropIndex(ctx context.Context, db *kv.Store) error {
	return table.New[int, row]("rows").DropIndex(ctx, db, "number")
}

func migrate(ctx context.Context, db *kv.Store) error {
	rows.Migrate("change", func(_ int, r *row) error {
		r.Body[0]++
		return nil
	})
	return table.Prepare(ctx, db, rows)
}

func deleteByQuery(ctx context.Context, db *kv.Store) error {
	return errorOf(byNumber.Query().Delete(ctx, db, table.BulkOptions{}))
}

func dropTable(ctx context.Context, db *kv.Store) error {
	return rows.Drop(ctx, db, table.BulkOptions{})
}

func putExpiringRows(ctx context.Context, db *kv.Store) error {
	sessions := table.New[int, string]("sessions")
	for batch := range 4000 {
		err := kv.Update(ctx, db, func(tx *kv.Tx) error {
			for i := range 250 {
				sessions.PutWith(tx, batch*250+i, "user", table.PutOptions{TTL: time.Hour})
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
