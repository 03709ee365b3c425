package kv

import (
	"cmp"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/kvmachine"
)

const (
	// undoHistory is the age limit of the history after a large delete.
	undoHistory = 24 * time.Hour
	// A delete is large if it removes half of the keys, and at least largeDeleteKeys, from a store of
	// largeDeleteSegments segments. A node trims no log early for less.
	largeDeleteKeys     = 8
	largeDeleteSegments = 2
)

// deleteWatch notices large deletes. Once one is compacted, the node returns the space of the snapshots
// and the log, and nothing is left to undo it from.
type deleteWatch struct {
	// peak is the largest number of keys since the last large delete.
	peak uint64
	// revision is at or after the last large delete, or 0.
	revision Revision
}

// keep returns the age limit to use instead of the configured one. A limit below the default shows that
// space matters more, and is not changed.
func (w *deleteWatch) keep(configured time.Duration, now kvmachine.Stats, segmentBytes uint64) time.Duration {
	w.peak = max(w.peak, now.Keys)
	if now.KeysKnown && now.Keys <= w.peak/2 && w.peak-now.Keys >= largeDeleteKeys {
		w.peak = now.Keys
		if now.Bytes >= largeDeleteSegments*segmentBytes {
			w.revision = now.Revision
		}
	}
	if w.revision <= now.Compacted || cmp.Or(configured, DefaultKeepHistory) < DefaultKeepHistory {
		return configured
	}
	return max(configured, undoHistory)
}
