package consumerkeys

import (
	"context"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// StorePausedKey exists while no consumer or periodic job of a store may run. A copy, a rehearsal or a restored store
// begins with it. Its value is empty, or the ID of the cluster whose archive has to be taken over to end the pause.
// It lies under Prefix, so that deleting or undoing the other keys leaves it alone, and belongs to no stream.
const StorePausedKey = Prefix + "%paused"

// AfterStorePausedKey ends the range that has only StorePausedKey.
const AfterStorePausedKey = StorePausedKey + "\x00"

// StorePaused reports whether a store has StorePausedKey, and the revision at which that was so. Whoever may read
// anything in the store may read that key.
func StorePaused(ctx context.Context, store paging.Store) (paused bool, at model.Revision, _ error) {
	read, err := readPause(ctx, store)
	return len(read.Items) > 0, read.Revision, err
}

// PauseSource returns the value of a store's StorePausedKey, and whether it has that key.
func PauseSource(ctx context.Context, store paging.Store) (source string, paused bool, _ error) {
	read, err := readPause(ctx, store)
	if err != nil || len(read.Items) == 0 {
		return "", false, err
	}
	return string(read.Items[0].Value), true, nil
}

// EndPause returns the transaction that resumes a store, if it waits for the takeover of a cluster's archive.
func EndPause(source string) model.Txn {
	key := []byte(StorePausedKey)
	return model.If(model.Value(key).Equals([]byte(source))).Then(model.Delete(key))
}

// WatchesPause reports whether a watch is that of a consumer or a periodic job which waits for the end of the pause.
func WatchesPause(opts *model.WatchOptions) bool {
	return string(opts.From) == StorePausedKey && string(opts.To) == AfterStorePausedKey
}

func readPause(ctx context.Context, store paging.Store) (model.RangeResult, error) {
	return store.Range(ctx, model.RangeOptions{From: []byte(StorePausedKey), To: []byte(AfterStorePausedKey)})
}
