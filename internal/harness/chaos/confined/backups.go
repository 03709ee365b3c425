package main

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

var backupOperations = []operation{
	{name: "backup", from: "load", readOnly: true, calls: withStore(backUp)},
	{name: "restore", needs: "backup", calls: withStore(restore)},
	{name: "archive", from: "load", calls: withStore(writeArchive)},
	{name: "archive-verify", needs: "archive", calls: verifyArchive},
	{name: "archive-restore", needs: "archive", calls: restoreArchive},
	{name: "read-only", from: "load", readOnly: true, calls: readStopped},
	{name: "recover", from: "load", calls: recoverNode},
}

// openArchive returns the archive in an operation's directory.
func openArchive(operation string) *archive.Archive {
	return archive.New(archive.Dir("../"+operation+"/archive"), archive.Options{})
}

func backUp(ctx context.Context, db *kv.Store) error {
	f, err := os.Create("file")
	if err != nil {
		return err
	}
	return errors.Join(db.Backup(ctx, f), f.Close())
}

func restore(ctx context.Context, db *kv.Store) error {
	f, err := os.Open("../backup/file")
	if err != nil {
		return err
	}
	return errors.Join(kv.Restore(ctx, db, f, kv.RestoreOptions{}), f.Close())
}

func writeArchive(ctx context.Context, db *kv.Store) error {
	return errorOf(db.Host().Backup(ctx, openArchive("archive"), archive.BackupOptions{}))
}

func verifyArchive(ctx context.Context) error {
	a := openArchive("archive")
	return errors.Join(errorOf(a.Verify(ctx)), errorOf(a.Prune(ctx, time.Hour)))
}

func restoreArchive(ctx context.Context) error {
	opts := kv.RestoreArchiveOptions{Dir: dataDir, Node: "n1"}
	if err := errorOf(kv.RestoreArchive(ctx, openArchive("archive"), opts)); err != nil {
		return err
	}
	return withStore(readRows)(ctx)
}

func readStopped(ctx context.Context) error {
	db, err := kv.OpenReadOnly(ctx, dataDir, kv.ReadOnlyOptions{})
	if err != nil {
		return err
	}
	return errors.Join(take(rowCount(), rows.All(ctx, db)), db.Close())
}

func recoverNode(ctx context.Context) error {
	if err := errorOf(kv.Recover(ctx, kv.RecoverOptions{Dir: dataDir})); err != nil {
		return err
	}
	return withStore(readRows)(ctx)
}
