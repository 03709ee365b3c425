package kvmachine

import (
	"cmp"
	"encoding/binary"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/store/streamindex"
	"github.com/ledgerkv/ledgerkv/node"
)

// StreamTuning has the thresholds of a machine's streams. Only tests change them.
type StreamTuning struct {
	// The leader proposes an index entry when IndexRows rows are pending, or IndexDelay after the last
	// one. The entry has at most IndexBytes bytes, unless a single row needs more.
	IndexRows  int
	IndexDelay time.Duration
	IndexBytes int
	// Appends are refused while MaxPending rows are pending, or if they would make more than MaxStreams
	// streams. These two must be the same on all replicas.
	MaxPending, MaxStreams int
	// HeldAllowance replaces heldAllowance, and must be the same on all replicas too.
	HeldAllowance uint64
	// MoveMessages is the most messages that one step of a move copies. Each may take a read from the disk.
	MoveMessages int
}

// maxPending is part of the format.
const maxPending = 1 << 17

var defaultTuning = StreamTuning{
	IndexRows: 2048, IndexDelay: time.Second, IndexBytes: 1 << 20, MaxPending: maxPending,
	MaxStreams:   kvlimit.MaxStreams,
	MoveMessages: 4096, HeldAllowance: heldAllowance,
}

// TuneStreams replaces the thresholds that are not zero in tuning. Call it before the machine is used.
func TuneStreams(m *Machine, tuning StreamTuning) {
	t := &m.streams.tuning
	t.MaxPending = min(cmp.Or(tuning.MaxPending, t.MaxPending), maxPending)
	t.MaxStreams = cmp.Or(tuning.MaxStreams, t.MaxStreams)
	t.IndexRows = min(cmp.Or(tuning.IndexRows, t.IndexRows), t.MaxPending)
	t.IndexDelay = cmp.Or(tuning.IndexDelay, t.IndexDelay)
	t.IndexBytes = cmp.Or(tuning.IndexBytes, t.IndexBytes)
	t.HeldAllowance = cmp.Or(tuning.HeldAllowance, t.HeldAllowance)
	t.MoveMessages = cmp.Or(tuning.MoveMessages, t.MoveMessages)
}

const (
	// maxIndexBlocks limits the streams of an index entry, each of which costs a write to the engine.
	maxIndexBlocks = 1 << 12
	// indexRetry is how often an index entry is offered again until it is applied.
	indexRetry = 20 * time.Millisecond
	// A change of leader loses the time since the last index entry. So there is one at least every
	// expiryTick while a message has an age limit, and every idleTick while there is any message.
	expiryTick, idleTick = time.Minute, 10 * time.Minute
)

// Indexer makes the index entries of a store, and moves and sweeps its streams. It implements replica.Maintainer.
//
// Each index entry has a reading of the stream clock, by which messages age. In each term the clock
// continues from the reading in the state and follows the leader's monotonic clock. Two readings thus
// never differ by more than the time between them, whatever any node's time of day is.
type Indexer struct {
	group *replica.Group
	// seen is the state at the last call of Urgent. Only the applier uses it.
	seen indexTrigger
	// schedule is used only by the owner loop.
	schedule indexSchedule
	// mover is used only by NextMove.
	mover streamMover
	// sweeper is used only by Sweep and Swept.
	sweeper streamSweeper
	// yield asks for a pause of the index entries, so that a move can catch up with them.
	yield atomic.Bool
}

// indexTrigger is the part of the state that determines when the next index entry is due.
type indexTrigger struct {
	first, clock, expiry, moves uint64
	retained, pending, full     bool
}

// NewIndexer returns the Indexer of a key-value group.
func NewIndexer(group *replica.Group) *Indexer { return &Indexer{group: group} }

// Urgent reports whether the time of the next entry may have changed.
func (x *Indexer) Urgent() bool {
	trigger := Of(x.group).streams.trigger()
	changed := trigger != x.seen
	x.seen = trigger
	return changed
}

// Maintain returns an index entry if one is due.
func (x *Indexer) Maintain(clock node.Clock, leads bool) (entry []byte, wait time.Duration) {
	if !leads {
		x.schedule = indexSchedule{}
		return nil, 0
	}
	now := func() time.Duration { return time.Duration(clock.Monotonic()) }
	t := Of(x.group).streams
	if x.schedule.yields(x.yield.Swap(false), t, now()) {
		return nil, indexRetry
	}
	return x.schedule.entry(t, now, x.group.Role().Term, x.group.MaxBody())
}

func (t *streamTable) trigger() indexTrigger {
	c := &t.committed
	c.mu.RLock()
	defer c.mu.RUnlock()
	return indexTrigger{first: c.first, clock: c.clock, expiry: c.expiry, moves: c.moves,
		retained: c.totals.Messages > 0, pending: len(c.rows) > 0, full: len(c.rows) >= t.tuning.IndexRows}
}

// due returns the reading from which the next entry is due. ok is false if none is needed.
func (g indexTrigger) due(delay time.Duration) (reading uint64, ok bool) {
	ms := func(d time.Duration) uint64 { return uint64(d / time.Millisecond) }
	switch {
	case g.full || (g.expiry != 0 && g.expiry <= g.clock):
		return 0, true
	case g.pending:
		return g.clock + ms(delay), true
	case g.expiry != 0:
		return g.clock + max(min((g.expiry-g.clock)/4, ms(expiryTick)), ms(delay)), true
	}
	return g.clock + ms(idleTick), g.retained
}

// indexSchedule is the state of a leader's Indexer.
type indexSchedule struct {
	// In term, the stream clock had the reading base at the time since of the node's clock.
	term  node.Term
	base  uint64
	since time.Duration
	// offered is the last command. It is reused until its rows are indexed: the node drops an entry
	// while another is in flight, and one that took too long to make.
	offered indexCommand
	// moves is that of the trigger when offered was made. After a move, its blocks would be refused.
	moves uint64
	// While stalled, entries have been offered since the reading stalledAt, and the state's clock is
	// still at stalledClock.
	stalled                 bool
	stalledAt, stalledClock uint64
	// releases counts the releasing entries that were applied since the last ordinary one. releasing
	// reports that the last offer was one.
	releases  int
	releasing bool
	// expiry is that of the trigger at the last offer.
	expiry uint64
	// yieldUntil is the end of the last pause for a move.
	yieldUntil time.Duration
}

// yields reports whether index entries pause for a move. A pause ends before appends have to wait, and
// takes at most half of the time.
func (s *indexSchedule) yields(asked bool, t *streamTable, now time.Duration) bool {
	if asked && now >= s.yieldUntil+t.tuning.IndexDelay {
		s.yieldUntil = now + t.tuning.IndexDelay
	}
	if now >= s.yieldUntil {
		return false
	}
	t.committed.mu.RLock()
	defer t.committed.mu.RUnlock()
	return len(t.committed.rows) < t.tuning.MaxPending/2
}

// entry returns an entry that is due, and after how long to call again; 0 if none is needed.
func (s *indexSchedule) entry(
	t *streamTable, now func() time.Duration, term node.Term, maxBody int,
) (entry []byte, wait time.Duration) {
	trigger := t.trigger()
	if term != s.term {
		*s = indexSchedule{term: term, base: trigger.clock, since: now()}
	}
	if s.offered.first != trigger.first || s.moves != trigger.moves {
		s.offered = indexCommand{}
		s.moves = trigger.moves
	}
	if s.stalled && s.stalledClock != trigger.clock {
		s.stalled, s.releases = false, s.releases+1
		if !s.releasing {
			s.releases = 0
		}
	}
	reading := func() uint64 { return s.base + uint64((now()-s.since)/time.Millisecond) }
	due, needed := trigger.due(t.tuning.IndexDelay)
	if !needed {
		return nil, 0
	}
	at := reading()
	if at < due {
		return nil, milliseconds(due - at)
	}
	if !s.stalled {
		s.stalled, s.stalledAt, s.stalledClock = true, at, trigger.clock
	}
	stall := milliseconds(at - s.stalledAt)
	wait = max(indexRetry, min(stall/4, t.tuning.IndexDelay))
	// The disks may be full. The log's reserve has space for only a few releasing entries, and some
	// must remain for the operator, so each one waits twice as long as the last, until a limit is lowered.
	if trigger.expiry < s.expiry {
		s.releases = 0
	}
	s.expiry = trigger.expiry
	s.releasing = trigger.expiry != 0 && trigger.expiry <= at && stall>>s.releases >= t.tuning.IndexDelay
	if s.releasing {
		return appendIndex(nil, indexCommand{reading: at, releases: true}), wait
	}
	if s.offered.rows == 0 {
		s.offered = t.committed.indexCommand(min(t.tuning.IndexBytes, maxBody))
	}
	s.offered.releases = stall >= t.tuning.IndexDelay && t.committed.pendingHoldsLog()
	s.offered.reading = reading() // after the rows were chosen, so that none of them is newer
	return appendIndex(nil, s.offered), wait
}

// indexCommand returns the command that indexes as many pending rows as fit into an entry of maxBytes,
// but at least one if there is any.
func (c *committedStreams) indexCommand(maxBytes int) indexCommand {
	c.mu.RLock()
	defer c.mu.RUnlock()
	command, left := indexCommand{first: c.first}, maxBytes-envelopeHeaderSize-indexHeaderSize
	var plan blockPlan
	var scratch []byte
	for _, row := range c.rows[:min(len(c.rows), maxIndexRows)] {
		if v := row.stream; v != nil && v.committed.info.Generation != 0 {
			left -= streamindex.MaxRowBytes
			if plan.find(v) == nil {
				scratch = v.committed.index.AppendBlock(scratch[:0], nil)
				left -= blockHeaderSize + len(scratch)
			}
			if (left < 0 && len(plan.blocks) > 0) || len(plan.blocks) == maxIndexBlocks {
				break
			}
			plan.add(v)
		}
		command.rows++
	}
	for _, b := range plan.blocks {
		v := &b.stream.committed
		scratch = v.index.AppendBlock(scratch[:0], v.index.Pending[:b.rows])
		command.blocks = appendText(binary.LittleEndian.AppendUint64(command.blocks, v.info.Generation), scratch)
	}
	return command
}
