package kvmachine

import (
	"encoding/binary"
	"slices"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// prefetcher is an engine that is faster when it is told which keys are about to be written.
type prefetcher interface{ Prefetch(keys [][]byte) }

// prefetchEntries is how many entries are prefetched at a time. With fewer than minPrefetch,
// that costs more than it saves.
const prefetchEntries, minPrefetch = 64, 4

// prefetch tells the engine the keys that the first entries put.
func (s *applier) prefetch(entries []statemachine.Entry) {
	if s.prefetcher == nil || len(entries) < minPrefetch {
		return
	}
	entries = entries[:min(len(entries), prefetchEntries)]
	s.upcoming = slices.Grow(s.upcoming[:0], len(entries))
	for i := range entries {
		s.upcoming = appendPutKey(s.upcoming, entries[i].Body)
	}
	s.prefetcher.Prefetch(s.upcoming)
}

// prefetchPuts tells the engine the keys of the first puts of a pack.
func (s *applier) prefetchPuts(puts [][]byte) {
	if s.prefetcher == nil || len(puts) < minPrefetch {
		return
	}
	puts = puts[:min(len(puts), prefetchEntries)]
	s.upcoming = slices.Grow(s.upcoming[:0], len(puts))
	for _, put := range puts {
		s.upcoming = appendPutKey(s.upcoming, put)
	}
	s.prefetcher.Prefetch(s.upcoming)
}

// appendPutKey appends the key of an entry that seems to be a put. A wrong key only wastes its prefetch.
func appendPutKey(keys [][]byte, entry []byte) [][]byte {
	put, _ := cutPut(entry)
	if put == nil {
		return keys
	}
	command := put[envelopeHeaderSize+int(put[1]):]
	key := command[putHeaderSize:]
	return append(keys, key[:min(len(key), int(binary.LittleEndian.Uint16(command[2:])))])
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
