package ours

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

func archiveIn(dir string) *archive.Archive { return archive.New(archive.Dir(dir), archive.Options{}) }

// Archive reads the first member, which must be in this process; see load.Archiver.
func (c *cluster) Archive(ctx context.Context, dir string) (uint64, error) {
	m := c.seats[0].local.Load()
	if m == nil {
		return 0, load.ErrUnsupported
	}
	result, err := m.host.Backup(ctx, archiveIn(dir), archive.BackupOptions{})
	return uint64(result.Bytes), err
}

// Dump writes the file of "ledgerkv backup FILE"; see load.Archiver.
func (c *cluster) Dump(ctx context.Context, file string) error {
	m := c.seats[0].local.Load()
	if m == nil {
		return load.ErrUnsupported
	}
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	return errors.Join(m.groups[0].store.Backup(ctx, f), f.Close())
}

// RestoreArchive implements load.Archiver.
func (c *cluster) RestoreArchive(ctx context.Context, from, dir string, key []byte) (func() error, error) {
	if _, err := kv.RestoreArchive(ctx, archiveIn(from), kv.RestoreArchiveOptions{Dir: dir}); err != nil {
		return nil, err
	}
	return c.openRestored(ctx, dir, key, func(*client.Client) error { return nil })
}

// RestoreDump does what "ledgerkv restore FILE" does; see load.Archiver.
func (c *cluster) RestoreDump(ctx context.Context, file, dir string, key []byte) (func() error, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return c.openRestored(ctx, dir, key, func(remote *client.Client) error {
		_, err := backup.Restore(ctx, remote, f, backup.Options{Name: file})
		return err
	})
}

// openRestored opens a single node, calls fill, and reads a key through the client port.
func (c *cluster) openRestored(
	ctx context.Context, dir string, key []byte, fill func(*client.Client) error,
) (stop func() error, err error) {
	at, err := c.ports(1)
	if err != nil {
		return nil, err
	}
	m, err := openMember(spec{
		ID: at[0].ID, Dir: dir, Peers: at, Engine: c.seats[0].spec.Engine, Groups: 1, Serve: true,
	})
	if err != nil {
		return nil, err
	}
	remote, err := client.Open(client.Options{Endpoints: []string{at[0].Client}})
	if err == nil {
		defer remote.Close()
		err = fill(remote)
	}
	if err == nil {
		_, err = remote.Get(ctx, key)
	}
	if err != nil {
		return nil, errors.Join(err, m.close())
	}
	return m.close, nil
}

// awaitArchive waits for the first backup of continuous archiving, so that no measurement runs without it.
func awaitArchive(ctx context.Context, dir string) error {
	var reason error
	_, err := poll(ctx, func() (struct{}, bool) {
		_, reason = archiveIn(dir).Open(ctx)
		return struct{}{}, reason == nil
	})
	if err != nil {
		return fmt.Errorf("ours: waiting for the first backup: %w: %w", err, reason)
	}
	return nil
}
