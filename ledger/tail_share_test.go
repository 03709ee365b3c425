package ledger

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestLedgersThatEmptyEachOthersTailsLoseNoEntry(t *testing.T) {
	t.Parallel()
	pool := memlimit.NewPool(minChunkCap, minChunkCap)
	var writers sync.WaitGroup
	for range 3 {
		r := newRig(t, func(o *Options) { o.TailBytes = 0 })
		r.l.ShareTail(DefaultTailBytes, pool.Join)
		writers.Go(func() {
			rd := r.l.Reader(1)
			defer rd.Close()
			for last := raft.Index(0); last < 300; last += 6 {
				r.append(1, 6, 1000)
				requireEntries(t, rd, last+1, last+3)
				r.flush()
				requireEntries(t, rd, last+4, last+6)
			}
			r.l.mu.Lock()
			defer r.l.mu.Unlock()
			require.LessOrEqual(t, r.l.idx.tail.capacity, minChunkCap)
		})
	}
	writers.Wait()
}
