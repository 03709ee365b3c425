package kv

import (
	"context"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/store/history"
)

// DefaultKeepHistory is the default limit on the age of a store's history: 10 minutes. See [Store.KeepHistory].
const DefaultKeepHistory = history.DefaultKeep

// KeepHistory compacts the store periodically. An overwritten or deleted value stays readable for
// the duration keep, or up to about 10% longer. Heavy writing can shorten that time: an old value
// is also compacted once enough data has been written since it was replaced. The argument bytes
// sets this amount, counting keys and values. If half the size of the store's latest snapshot is
// more than bytes, that amount applies instead.
//
// With a zero bytes, a [BTree] store also keeps no more history than fits into [Options.MemoryLimit].
//
// A zero keep means DefaultKeepHistory, and a zero bytes means 128 MiB. A negative keep
// disables automatic compaction. The space of compacted values may not be freed until a snapshot in
// progress is complete. A range that is being read in pages delays compaction (docs/reference/limits.md).
//
// While KeepHistory is running, this node uses keep and bytes as its history limits. The node
// ignores the limits in Options or AttachOptions, and the limits that other members have set. If
// several calls run at once, the strictest limits apply.
//
// A store from [Attach] uses the default limits until the first call of KeepHistory. They stay off
// after that call returns.
//
// Call KeepHistory on every replica, because only the current leader proposes compactions.
// KeepHistory blocks until ctx is done or the replica closes or fails, and returns the
// corresponding error.
func (s *Store) KeepHistory(ctx context.Context, keep time.Duration, bytes uint64) error {
	maintainer := s.maintainer.Load()
	end := maintainer.Override(keep, bytes)
	defer func() { end() }()
	for seq := uint64(0); ; {
		state, err := s.group.AwaitRole(ctx, seq)
		if err != nil {
			return err
		}
		seq = state.Seq
		if next := s.maintainer.Load(); next != maintainer { // The host has started over.
			maintainer = next
			end = next.Override(keep, bytes)
		}
	}
}
