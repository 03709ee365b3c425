package consumerkeys

import (
	"context"
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/api/once"
	"github.com/ledgerkv/ledgerkv/internal/api/paging"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// StorePausedKey exists while no consumer or periodic job of a store may run. A copy or a rehearsal begins with it.
// It lies under Prefix, so that deleting or undoing the other keys leaves it alone, and belongs to no stream.
const StorePausedKey = Prefix + "%paused"

// AfterStorePausedKey ends the range that has only StorePausedKey.
const AfterStorePausedKey = StorePausedKey + "\x00"

// StorePaused reports whether a store has StorePausedKey, and the revision at which that was so.
func StorePaused(ctx context.Context, store paging.Store) (paused bool, at model.Revision, _ error) {
	read, err := store.Range(ctx, model.RangeOptions{From: []byte(StorePausedKey), To: []byte(AfterStorePausedKey)})
	if errors.Is(err, once.ErrDenied) {
		// Whoever may read anything in the store may read this key, except at a node of release 0.11. That release
		// pauses no store, and a consumer's documented rights must be enough for it.
		return false, 0, nil
	}
	return len(read.Items) > 0, read.Revision, err
}
