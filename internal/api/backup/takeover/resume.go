package takeover

import (
	"context"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Resume ends the pause of the stores in a backup that was taken with BackupOptions.TakeOver, if they were restored
// from that archive. It then backs the source up again, so that the archive does not end with paused stores.
func Resume(
	ctx context.Context, a *archive.Archive, source archive.Source, taken archive.Result, db func(name string) model.DB,
) error {
	if taken.Unconfirmed {
		return nil // Without a majority, the stores can't be written.
	}
	resumed, err := resumeStores(ctx, a, taken, db)
	if err == nil && resumed {
		var again archive.Result
		again, err = a.Backup(ctx, source, archive.BackupOptions{SkipCheck: true})
		if len(again.Groups) >= len(taken.Groups) {
			err = nil // The groups that have failed are those of the first backup's error.
		}
	}
	if err != nil {
		return fmt.Errorf("the archive was taken over, but stores may still be paused; repeat the backup: %w", err)
	}
	return nil
}

func resumeStores(
	ctx context.Context, a *archive.Archive, taken archive.Result, db func(name string) model.DB,
) (resumed bool, _ error) {
	var c *archive.Catalog
	for _, g := range taken.Groups {
		if g.Revision == 0 {
			continue // It is no store.
		}
		store := db(g.Name)
		source, _, err := consumerkeys.PauseSource(ctx, store)
		if source != "" && c == nil {
			c, err = a.Open(ctx)
		}
		if err != nil {
			return false, fmt.Errorf("store %q: %w", g.Name, err)
		}
		if source == "" || !hasBackupsOf(c, source) {
			continue // A trial may have an archive of its own.
		}
		if _, err := store.Txn(ctx, consumerkeys.EndPause(source)); err != nil {
			return false, fmt.Errorf("store %q: %w", g.Name, err)
		}
		resumed = true
	}
	return resumed, nil
}

func hasBackupsOf(c *archive.Catalog, cluster string) bool {
	return slices.ContainsFunc(c.Series, func(s *archive.Series) bool {
		return len(s.Lineage) > 0 && s.Lineage[0] == cluster
	})
}
