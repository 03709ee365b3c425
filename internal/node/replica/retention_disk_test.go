package replica

import (
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// fillSegments appends until the log has more segments, with four entries in each.
func (h *handNode) fillSegments(segments int) {
	h.t.Helper()
	for range 4 * segments {
		h.submit(string(make([]byte, 16000)))
		h.settle()
	}
}

// first is the log's first entry once retention has had its say, in a quiet group, too.
func (h *handNode) first() raft.Index {
	h.clock.Now += idleCheckTicks * h.Opts.TickInterval
	for range 4 * retentionTicks {
		h.tick()
		h.settle()
	}
	return h.r.Ledger.Base().ID.Index + 1
}

// age lets time pass in which retention is looked at now and then.
func (h *handNode) age(d time.Duration) {
	for range 10 {
		h.clock.Now += d / 10
		h.clock.Ahead -= d / 10
		h.first()
	}
}

// at has the time of day be an hour.
func (h *handNode) at(hour int) {
	h.clock.Ahead = 0
	now := time.Unix(0, h.clock.Wall())
	h.clock.Ahead = time.Date(now.Year(), now.Month(), now.Day(), hour, 30, 0, 0, time.Local).Sub(now)
}

// Entries that are old enough go in their hours alone, unless the disk fills up. A clock that jumps
// there has nothing removed that is younger.
func TestOldEntriesGoInTheirHours(t *testing.T) {
	t.Parallel()
	g := nodetest.Log()
	g.KeepFor, g.TrimAnyHourFrom = time.Hour, 0.7
	g.TrimHours[4], g.TrimHours[16] = true, true
	h := newHandNode(t, 1, g)
	h.at(15)
	h.lead()
	h.fillSegments(3)
	h.at(16)
	require.EqualValues(t, 1, h.first(), "all are young")
	h.at(15)
	h.age(2 * time.Hour)
	h.at(15)
	require.EqualValues(t, 1, h.first(), "it is not the hour")
	h.disk.SetCapacity(h.disk.Used() * 2)
	require.EqualValues(t, 1, h.first(), "there is space")
	h.at(4)
	after := h.first()
	require.Greater(t, after, raft.Index(1))

	h.disk.SetCapacity(0)
	h.fillSegments(3)
	h.at(15)
	h.age(2 * time.Hour)
	h.at(15)
	require.Equal(t, after, h.first())
	h.disk.SetCapacity(h.disk.Used() * 5 / 4)
	require.Greater(t, h.first(), after, "the disk is fuller than it should be")
}

// The oldest segments go when the disk is too full, and no more of them than it takes.
func TestTheOldestGoWhenTheDiskFillsUp(t *testing.T) {
	t.Parallel()
	g := nodetest.Log()
	g.KeepFor, g.TrimAnyAgeFrom = time.Hour, 0.5
	h := newHandNode(t, 1, g)
	h.lead()
	h.fillSegments(20)
	h.disk.SetCapacity(2*h.disk.Used() + 1<<10)
	require.EqualValues(t, 1, h.first())

	capacity := 2 * (h.disk.Used() - 5*g.SegmentSize)
	h.disk.SetCapacity(capacity)
	unknown := h.disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpStat}, Path: "data/groups/*",
		Err: io.ErrUnexpectedEOF})
	require.EqualValues(t, 1, h.first(), "nobody knows how full the disk is")
	unknown()
	first := h.first()
	require.Greater(t, first, raft.Index(4*5))
	require.LessOrEqual(t, first, raft.Index(4*8),
		"one segment is kept to be used again, and one for what is not whole")
	require.LessOrEqual(t, h.disk.Used(), capacity/2)
	require.Equal(t, first, h.first())

	for range 20 { // others take what is freed
		h.disk.SetCapacity(h.disk.Used() + 1<<16)
		h.first()
	}
	last := h.r.Ledger.Last().Index
	require.GreaterOrEqual(t, h.r.Ledger.Base().ID.Index+9, last, "the last segment is left")
	require.Equal(t, h.first(), h.first())
	require.LessOrEqual(t, h.r.Ledger.Last().Index, last+1, "there is nothing to ask for again and again")
	require.NoError(t, h.r.roles.load().Err)
}

// A reader in a segment that goes keeps its file, which takes space until then: no further ones go
// in its place. It is told that its entries are gone.
func TestAReaderHoldsWhatWasRemoved(t *testing.T) {
	t.Parallel()
	g := nodetest.Log()
	g.TailBytes, g.TrimAnyAgeFrom = 1, 0.5
	h := newHandNode(t, 1, g)
	h.lead()
	h.fillSegments(20)
	var readers []*ledger.Reader
	for i := raft.Index(2); i < 22; i += 4 {
		r := h.r.Ledger.Reader(i)
		_, err := r.Next(i)
		require.NoError(t, err)
		readers = append(readers, r)
	}
	h.disk.SetCapacity(2 * (h.disk.Used() - 5*g.SegmentSize))
	first := h.first()
	require.Greater(t, first, raft.Index(4*5))
	require.LessOrEqual(t, first, raft.Index(4*8))
	for _, r := range readers {
		_, err := r.Next(h.r.Ledger.Last().Index)
		require.ErrorAs(t, err, new(*ledger.CompactedError))
		require.NoError(t, r.Close())
	}
	require.Equal(t, first, h.first())
}

func TestRetentionOptionsAreChecked(t *testing.T) {
	t.Parallel()
	g := nodetest.Log()
	g.TrimAnyAgeFrom, g.TrimAnyHourFrom = 85, -1
	err := g.Validate()
	require.ErrorContains(t, err, "TrimAnyAgeFrom is 85, expected a share from 0 to 1")
	require.ErrorContains(t, err, "TrimAnyHourFrom is -1")
	store := handStore()
	store.TrimHours[4] = true
	require.ErrorContains(t, store.Validate(), "without a machine")
}
