package history

import (
	"time"

	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// undoHistory is the default age limit of the history after a large delete.
	undoHistory = 24 * time.Hour
	// A delete is large if it removes half of the keys, and at least largeDeleteKeys, from a store of
	// largeDeleteSegments segments. A node trims no log early for less.
	largeDeleteKeys     = 8
	largeDeleteSegments = 2
	// So is one of that many segments and 1/largeDeleteShare of the bytes, which include the history.
	largeDeleteShare = 3
)

// deleteWatch notices large deletes. Once one is compacted, the node returns the space of the snapshots
// and the log, and nothing is left to undo it from.
type deleteWatch struct {
	// peak is the largest number of keys since the last large delete.
	peak uint64
	// counted is the part of Stats.Deleted that belongs to earlier large deletes.
	counted uint64
	// revision is at or after the last large delete, or 0.
	revision model.Revision
}

// observe reports whether the history still has a large delete.
func (w *deleteWatch) observe(now kvmachine.Stats, segmentBytes uint64) bool {
	w.peak = max(w.peak, now.Keys)
	if now.KeysKnown && now.Keys <= w.peak/2 && w.peak-now.Keys >= largeDeleteKeys {
		w.peak = now.Keys
		if now.Bytes >= largeDeleteSegments*segmentBytes {
			w.revision = max(w.revision, now.Revision)
		}
	}
	w.counted = min(w.counted, now.Deleted)
	if now.Deleted-w.counted >= max(largeDeleteSegments*segmentBytes, now.Bytes/largeDeleteShare) {
		w.counted = now.Deleted
		w.revision = max(w.revision, now.Revision)
	}
	return w.revision > now.Compacted
}

// hasDefaultAge reports whether no member has set an age limit, other than for a scan; see scans.extend.
func hasDefaultAge(own, shared kvmachine.MemberSettings) bool {
	forScan := shared.Keep == scanHistory && shared.Bytes >= scanHistoryBytes
	return own.Keep == 0 && (shared.Keep == 0 || forScan)
}
