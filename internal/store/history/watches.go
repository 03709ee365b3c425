package history

import (
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// slowWatches makes compaction wait for watches as it does for scans. A store that is alone serves a slow watch from
// its window of recent changes, even if they are compacted. But the node's other stores can take that memory at any
// time, and then the history has the only copy. It is safe for concurrent use.
type slowWatches struct {
	mu sync.Mutex
	// began is the sample at which compaction began to wait, or zero.
	began sample
	// latest is the store's revision at the last call of extend.
	latest model.Revision
}

// oldest returns the revision up to which a store whose oldest watch is at cursor may be compacted.
func (w *slowWatches) oldest(now sample, cursor model.Revision) model.Revision {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case cursor == 0:
		w.began = sample{}
		return now.revision
	case cursor > w.began.revision: // If any progress renewed the wait, a watch that crawls could prolong it at will.
		w.began = now
	case w.began.written > now.written: // A new machine counts from 0.
		w.began = now
	}
	if now.time-w.began.time >= scanHistory || now.written-w.began.written >= scanHistoryBytes {
		return now.revision
	}
	return cursor - 1
}

// extend raises a member's limits if a watch has not read what the store had at the previous call. A leader does
// that too, because any member may compact a store to save memory.
func (w *slowWatches) extend(limits *kvmachine.MemberSettings, cursor, latest model.Revision) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if cursor != 0 && cursor <= w.latest {
		raiseForScan(limits)
	}
	w.latest = latest
}
