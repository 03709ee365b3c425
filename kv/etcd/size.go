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

// sizeInUse estimates etcd's dbSizeInUse. The engine's size alone may not fall in an idle store: it keeps what the
// compacted revision itself has deleted, for watches, and Pebble frees small amounts only with later writes.
type sizeInUse struct {
	last atomic.Pointer[measurement]

	mu sync.Mutex
	// compacted is the compacted revision at the last attempt to measure.
	compacted kv.Revision
}

// measurement is the size of a machine's keys and values, and its kvmachine.Written at that time.
type measurement struct {
	machine        weak.Pointer[kvmachine.Machine] // A snapshot may replace it.
	bytes, written uint64
}

func (s *sizeInUse) estimate(m *kvmachine.Machine) int64 {
	last := s.last.Load() // first, so that its count of written bytes is the older one
	stats := kvmachine.StatsOf(m)
	if last != nil && last.machine.Value() == m {
		stats.Bytes = min(stats.Bytes, last.bytes+stats.Written-last.written)
	}
	return max(int64(stats.Bytes), 1) // JSON would omit a zero.
}

// measure reads the keys and values, at most once for each compaction.
// REQUIRES: ctx has no memory budget, which would add up the pages and then drop their items.
func (s *sizeInUse) measure(ctx context.Context, m *kvmachine.Machine) {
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
