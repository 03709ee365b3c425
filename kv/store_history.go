package kv

import (
	"context"
	"sync"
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

// recordSettings is the host's job that saves the ages of the store's revisions, and shares the host's settings
// with the other members.
func (s *Store) recordSettings(ctx context.Context) error {
	opts := &s.host.opts.Node
	file := s.maintainer.Load().OpenFile(opts.FS, opts.Dir)
	s.host.monitor.Ages.Store(s.group, file.Ages())
	defer s.host.monitor.Ages.Delete(s.group)
	s.maintainer.Load().Record(ctx, file, s.host.Addr("etcd"))
	return nil
}

// A closing host writes historySavers history files at a time, and waits for them for up to historySaveTimeout.
const (
	historySavers      = 16
	historySaveTimeout = 2 * time.Second
)

// saveHistories saves the ages of the idle stores' revisions. A store that it skips keeps its history longer, as after
// a crash. The node must still be open.
func (h *Host) saveHistories() {
	ctx, cancel := context.WithTimeout(context.Background(), historySaveTimeout)
	defer cancel()
	var saves sync.WaitGroup
	slots := make(chan struct{}, historySavers)
	h.jobs.Go(func() { // A save that hangs must not keep the node open. Close waits for the jobs afterwards.
		defer cancel()
		defer saves.Wait()
		for _, g := range h.Groups() {
			slots <- struct{}{}
			saves.Go(func() {
				if g.Store != nil && ctx.Err() == nil {
					g.Store.maintainer.Load().SavePostponed()
				}
				<-slots
			})
		}
	})
	<-ctx.Done()
}
