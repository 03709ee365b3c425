package archiver

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// Releases 0.4 to 0.6 wrote the first backups of a restored cluster to an interim archive. A restore reads it, but
// can't continue it.

const (
	interimDir = "interim"
	// firstBackupLimit is the time after the restore from which no node waits for a full copy.
	firstBackupLimit = time.Hour
)

// withoutInterim hides the interim archives, so that a catalog shows what a backup would extend.
type withoutInterim struct{ *timedStorage }

func (s withoutInterim) List(ctx context.Context, dir string) ([]string, error) {
	if dir == interimDir {
		return nil, nil
	}
	return s.timedStorage.List(ctx, dir)
}

// readCatalogs returns an archive's own catalog, and the one that a restore reads. They are the same value unless
// an interim archive continues the first.
func readCatalogs(
	ctx context.Context, opts Options, progress func(archive.Progress),
) (main, latest *archive.Catalog, err error) {
	storage := &timedStorage{storage: opts.Storage}
	reading := archive.Options{Decrypt: opts.Decrypt, Progress: progress}
	main, err = archive.New(withoutInterim{storage}, reading).Open(ctx)
	if err != nil {
		return nil, nil, err
	}
	names, err := storage.List(ctx, interimDir)
	if err != nil {
		return nil, nil, fmt.Errorf("archive: listing %s: %w", interimDir, err)
	}
	if len(names) == 0 {
		return main, main, nil
	}
	latest, err = archive.New(storage, reading).Open(ctx)
	if err == nil && len(latest.Series) == len(main.Series) {
		main = latest
	}
	return main, latest, err
}

// awaitsFirstBackup keeps a cluster that was restored from an interim archive unready during its full copy, for
// which a stop may leave no time. It does not block. Any goroutine.
func (a *Archiver) awaitsFirstBackup() bool {
	timeline := uint64(a.host.Node.Timeline())
	if !a.opts.RestoreIfEmpty || a.firstBackupOver.Load() || ageOf(timeline) >= firstBackupLimit {
		return false
	}
	interim := a.host.Inquiry.interim.Load()
	return interim != 0 && interim < timeline
}

// removeInterim removes the interim archives that the cluster has replaced. REQUIRES: it owns the archive.
func (a *Archiver) removeInterim(ctx context.Context) {
	own, lineage := keyOf(a.host.Node), a.host.Node.Lineage()
	c, _ := getJSON[claim](ctx, a.storage, claimName(own.timeline))
	a.removeFiles(ctx, interimDir, func(k clusterKey, _ string) bool {
		if c.Version == 0 { // A restore by hand may have left out their latest writes.
			return k == own
		}
		forgotten := len(lineage) > identity.MaxAncestors && k.timeline < own.timeline
		return forgotten || slices.Contains(lineage, k.id)
	})
}
