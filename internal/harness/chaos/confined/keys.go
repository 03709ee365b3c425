package main

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/model"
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
	{name: "concurrent-puts", from: "load", mayRefuse: true, calls: withStore(putConcurrently)},
	{name: "leases", mayRefuse: true, calls: withStore(grantLeases(24 * time.Hour))},
	{name: "short-leases", mayRefuse: true, calls: withStore(grantLeases(time.Minute))},
	{name: "lease-list", from: "leases", readOnly: true, mayRefuse: true, calls: withStore(listLeases)},
	{name: "streams", mayRefuse: true, calls: withStore(createStreams)},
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

// concurrently has each of some goroutines make a call several times, and returns the first error.
func concurrently(goroutines, times int, call func() error) error {
	errs := make([]error, goroutines)
	var callers sync.WaitGroup
	for i := range errs {
		callers.Go(func() {
			for n := 0; n < times && errs[i] == nil; n++ {
				errs[i] = call()
			}
		})
	}
	callers.Wait()
	return cmp.Or(errs...)
}

func putConcurrently(ctx context.Context, db *kv.Store) error {
	value := make([]byte, 500_000)
	return concurrently(16, 16, func() error { return errorOf(db.Put(ctx, []byte("large"), value)) })
}

func grantLeases(ttl time.Duration) func(context.Context, *kv.Store) error {
	return func(ctx context.Context, db *kv.Store) error {
		return concurrently(200, 5000, func() error { return errorOf(db.Grant(ctx, ttl)) })
	}
}

func listLeases(ctx context.Context, db *kv.Store) error { return errorOf(db.Leases(ctx)) }

func createStreams(ctx context.Context, db *kv.Store) error {
	for batch := range 1000 {
		ops := make([]model.Op, 1000)
		for i := range ops {
			ops[i] = model.SetRetention(fmt.Sprint(batch, "/", i), model.Retention{})
		}
		if _, err := db.Txn(ctx, model.Do(ops...)); err != nil {
			return err
		}
	}
	return nil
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
