package etcd

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
)

// measureTimeout is well below etcdctl's timeout. A store that takes longer to read keeps its engine's estimate.
const measureTimeout = time.Second

// sizes estimates etcd's dbSize and dbSizeInUse. The engine's size alone may not fall in an idle store: it keeps what
// the compacted revision itself has deleted, for watches, and Pebble frees small amounts only with later writes.
type sizes struct {
	last         atomic.Pointer[measurement]
	defragmented atomic.Pointer[defragmentation]

	mu sync.Mutex
	// compacted is the compacted revision at the last attempt to measure.
	compacted kv.Revision
}

// measurement is the size of a machine's keys and values, and its kvmachine.Written at that time.
type measurement struct {
	machine        weak.Pointer[kvmachine.Machine] // A snapshot may replace it.
	bytes, written uint64
}

// defragmentation is the size in use at the last Defragment, and the compacted revision at that time.
type defragmentation struct {
	measurement
	compacted kv.Revision
}

// report returns dbSize and dbSizeInUse. stored is the size of the log and the newest snapshot, which limits both.
//
// Jobs defragment until the two are about equal, and Defragment can't shorten the log. So after it, dbSize behaves like
// etcd's file: it begins at the size in use, grows with writes, and has unused space only after a compaction.
func (s *sizes) report(m *kvmachine.Machine, stored int64) (size, inUse int64) {
	last := s.defragmented.Load() // first, so that its count of written bytes is the older one
	inUse = min(s.estimate(m), stored)
	switch {
	case last == nil || last.machine.Value() != m:
		return stored, inUse
	case last.compacted == m.Compacted():
		return inUse, inUse
	}
	grown := int64(last.bytes + kvmachine.Written(m) - last.written)
	return min(max(grown, inUse), stored), inUse
}

// defragment measures the size in use, and lowers dbSize to it. REQUIRES: as for measure.
func (s *sizes) defragment(ctx context.Context, m *kvmachine.Machine) {
	s.measure(ctx, m)
	s.defragmented.Store(&defragmentation{
		measurement{machine: weak.Make(m), bytes: uint64(s.estimate(m)), written: kvmachine.Written(m)}, m.Compacted(),
	})
}

func (s *sizes) estimate(m *kvmachine.Machine) int64 {
	last := s.last.Load() // first, so that its count of written bytes is the older one
	stats := kvmachine.StatsOf(m)
	if last != nil && last.machine.Value() == m {
		stats.Bytes = min(stats.Bytes, last.bytes+stats.Written-last.written)
	}
	return max(int64(stats.Bytes), 1) // JSON would omit a zero.
}

// measure reads the keys and values, at most once for each compaction.
// REQUIRES: ctx has no memory budget, which would add up the pages and then drop their items.
func (s *sizes) measure(ctx context.Context, m *kvmachine.Machine) {
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.compacted == m.Compacted() {
		return
	}
	s.compacted = m.Compacted()
	found := measurement{machine: weak.Make(m), written: kvmachine.Written(m)}
	for opts := (kv.RangeOptions{MaxBytes: 256 << 10}); ctx.Err() == nil; {
		page, err := m.Range(ctx, opts)
		if err != nil {
			return // The previous estimate stays.
		}
		for _, item := range page.Items {
			found.bytes += uint64(len(item.Key) + len(item.Value))
		}
		if !page.More {
			s.last.Store(&found)
			return
		}
		opts.From = append(page.Items[len(page.Items)-1].Key, 0)
	}
}
