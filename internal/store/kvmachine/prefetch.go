package kvmachine

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// prefetcher is an engine that is faster when it is told which keys are about to be written.
type prefetcher interface{ Prefetch(keys [][]byte) }

// prefetchEntries is how many entries are prefetched at a time. With fewer than minPrefetch,
// decoding them twice costs more than it saves.
const prefetchEntries, minPrefetch = 64, 4

// prefetch tells the engine the keys that the first entries put.
func (s *applier) prefetch(entries []statemachine.Entry) {
	if s.prefetcher == nil || len(entries) < minPrefetch {
		return
	}
	entries = entries[:min(len(entries), prefetchEntries)]
	s.upcoming = slices.Grow(s.upcoming[:0], len(entries))
	for i := range entries {
		if _, rest, err := openEnvelope(entries[i].Body, entries[i].Format); err == nil && len(rest) > 0 && rest[0] == commandPut {
			r := newCursor(rest)
			r.op(&s.command.op, 0)
			s.upcoming = append(s.upcoming, s.command.op.Key)
		}
	}
	s.prefetcher.Prefetch(s.upcoming)
}

// prefetchOps tells the engine the keys of a transaction's operations.
func (s *applier) prefetchOps(ops []model.Op) {
	if s.prefetcher == nil || len(ops) < minPrefetch {
		return
	}
	s.upcoming = s.upcoming[:0]
	for i := range ops[:min(len(ops), prefetchEntries)] {
		if kind := ops[i].Kind; !kind.OnStreams() && kind != model.OpNextRevision {
			s.upcoming = append(s.upcoming, ops[i].Key)
		}
	}
	s.prefetcher.Prefetch(s.upcoming)
}
