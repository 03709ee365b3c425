package main

import (
	"context"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/undo"
)

var keyOperations = []operation{
	{name: "small-keys", mayRefuse: true, calls: withStore(putSmallKeys)},
	{name: "range", from: "load", readOnly: true, mayRefuse: true, calls: withStore(readRange)},
	{name: "range-small-keys", from: "small-keys", readOnly: true, mayRefuse: true, calls: withStore(readRange)},
	{name: "hash", from: "load", readOnly: true, calls: withStore(hash)},
	{name: "watch-initial", from: "load", readOnly: true, mayRefuse: true, calls: withStore(watchInitial)},
	{name: "watch-history", from: "load", calls: withStore(watchHistory)},
	{name: "delete-compact", from: "load", calls: withStore(deleteAndCompact)},
	{name: "delete-small-keys", from: "small-keys", calls: withStore(deleteAndCompact)},
	{name: "revoke", calls: withStore(revoke)},
	{name: "undo", from: "load", calls: withStore(undoDelete)},
}

func putSmallKeys(ctx context.Context, db *kv.Store) error {
	for batch := range 800 {
		err := kv.Update(ctx, db, func(tx *kv.Tx) error {
			for i := range 1000 {
				tx.Put(fmt.Appendf(nil, "k/%04d/%03d", batch, i), []byte("value"))
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func readRange(ctx context.Context, db *kv.Store) error {
	return errorOf(db.Range(ctx, kv.RangeOptions{}))
}

func hash(ctx context.Context, db *kv.Store) error {
	view, err := db.View(ctx, kv.GetOptions{})
	if err != nil {
		return err
	}
	return errorOf(view.Hash(ctx))
}

func watchInitial(ctx context.Context, db *kv.Store) error {
	return take(1, db.Watch(ctx, kv.WatchOptions{Initial: true}))
}

func watchHistory(ctx context.Context, db *kv.Store) error {
	last, err := db.Put(ctx, []byte("last"), nil)
	if err != nil {
		return err
	}
	status, err := db.Status(ctx)
	if err != nil {
		return err
	}
	for batch, err := range db.Watch(ctx, kv.WatchOptions{Revision: status.Compacted + 1, Previous: true}) {
		if err != nil || batch.Revision >= last {
			return err
		}
	}
	return nil
}

func deleteAndCompact(ctx context.Context, db *kv.Store) error {
	deleted, err := db.DeleteRange(ctx, []byte{0}, []byte{0xff})
	if err != nil {
		return err
	}
	return db.Compact(ctx, deleted.Revision)
}

func revoke(ctx context.Context, db *kv.Store) error {
	lease, err := db.Grant(ctx, time.Hour)
	if err != nil {
		return err
	}
	for i, value := range values(keyMiB()) {
		if len(value) < 1000 {
			continue
		}
		if _, err := db.PutWith(ctx, fmt.Append(nil, i), value, kv.PutOptions{Lease: lease}); err != nil {
			return err
		}
	}
	if err := errorOf(db.LeaseStatus(ctx, lease)); err != nil {
		return err
	}
	return db.Revoke(ctx, lease)
}

func undoDelete(ctx context.Context, db *kv.Store) error {
	before, err := db.Put(ctx, []byte("last"), nil)
	if err != nil {
		return err
	}
	if err := errorOf(db.Host().Backup(ctx, openArchive("undo"), archive.BackupOptions{})); err != nil {
		return err
	}
	if err := deleteAndCompact(ctx, db); err != nil {
		return err
	}
	if err := errorOf(undo.Deletes(ctx, db, undo.DeletesOptions{Archive: openArchive("undo")})); err != nil {
		return err
	}
	return errorOf(undo.Prefix(ctx, db, undo.Options{All: true, Revision: before, Archive: openArchive("undo")}))
}
