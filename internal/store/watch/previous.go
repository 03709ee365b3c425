package watch

import (
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// addPrevious reads the previous items of a batch. They count towards batchBytes, so it may end the
// batch at an earlier revision. It fails if those of the first revision exceed their limit.
func addPrevious(history History, batch *model.WatchBatch) error {
	for done, bytes := 0, 0; done < len(batch.Events); {
		rest := batch.Events[done:]
		if bytes >= batchBytes {
			cutAt(batch, done)
			break
		}
		revision := rest[:revisionLength(rest)]
		previous, err := readPrevious(history, revision)
		if err != nil && done == 0 {
			return err
		}
		if err != nil { // The next batch begins with this revision, and reports the error.
			cutAt(batch, done)
			break
		}
		for i := range revision {
			bytes += cost(&revision[i])
		}
		done, bytes = done+len(revision), bytes+previous
	}
	return nil
}

// revisionLength returns how many events have the revision of the first.
func revisionLength(events []model.Event) int {
	n := 1
	for n < len(events) && events[n].Item.ModRevision == events[0].Item.ModRevision {
		n++
	}
	return n
}

// readPrevious sets the previous items of one revision's events and returns their size.
func readPrevious(history History, events []model.Event) (bytes int, err error) {
	err = history.Previous(events, func(item *model.Item) bool {
		bytes += kvlimit.ItemOverheadBytes + len(item.Key) + len(item.Value)
		return bytes <= kvlimit.MaxWatchPreviousBytes
	})
	if err == nil && bytes > kvlimit.MaxWatchPreviousBytes {
		err = &model.InvalidError{Field: "previous", Err: model.ErrTooLarge, Problem: fmt.Sprintf(
			"expected at most %d bytes of previous items in one revision, found more in revision %d; "+
				"watch that revision without previous values",
			kvlimit.MaxWatchPreviousBytes, events[0].Item.ModRevision)}
	}
	return bytes, err
}

// cutAt ends a batch before its event n, which is the first of a revision.
func cutAt(batch *model.WatchBatch, n int) {
	batch.Revision = batch.Events[n].Item.ModRevision - 1
	clear(batch.Events[n:])
	batch.Events = batch.Events[:n]
}
