package ledger

import (
	"fmt"
	"math"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Reset is an empty ledger that replaces the current ledger, for example to install a snapshot.
// [Ledger.PrepareReset] creates it on disk, and [Ledger.CommitReset] activates it.
type Reset struct {
	base        raft.Base
	ledgerEpoch uint32
	baseEpoch   uint32
}

// PrepareReset durably creates an empty ledger that begins after entry b.ID. The old ledger stays
// active until CommitReset, even after a crash. On a full disk, PrepareReset frees space by
// deleting index files of the old ledger's segments. PrepareReset can be retried after an error
// that wraps ErrNoSpace. It may be called from any goroutine.
func (l *Ledger) PrepareReset(b raft.Base) (*Reset, error) {
	if err := checkBase(b); err != nil {
		return nil, fmt.Errorf("ledger: reset to %v: %w", b.ID, err)
	}
	if err := b.Configuration.Validate(); err != nil {
		return nil, fmt.Errorf("ledger: reset to %v: %w", b.ID, err)
	}
	b.Configuration = b.Configuration.Clone()
	l.mu.Lock()
	l.lastLedgerEpoch++
	l.lastBaseEpoch++
	r := &Reset{base: b, ledgerEpoch: l.lastLedgerEpoch, baseEpoch: l.lastBaseEpoch}
	var segments []uint64
	for n, s := range l.idx.segs {
		if n > 0 { // if that frees too little, the oldest sidecar is left for a trim
			segments = append(segments, s.number)
		}
	}
	l.mu.Unlock()
	if err := l.retryAfterFreeing(segments, func() error {
		return makeLedger(l.opts, r.ledgerEpoch, r.baseEpoch, b)
	}); err != nil {
		l.dropReset(r)
		return nil, fmt.Errorf("ledger: reset to %v: %w", b.ID, err)
	}
	return r, nil
}

// dropReset discards the empty ledger that [Ledger.PrepareReset] created. It may be called from any goroutine.
func (l *Ledger) dropReset(r *Reset) {
	l.removeOld(l.names.base(r.baseEpoch))
	l.mu.Lock()
	defer l.mu.Unlock()
	l.oldLedgers = append(l.oldLedgers, r.ledgerEpoch)
}

// CommitReset durably replaces the ledger with the empty ledger that [Ledger.PrepareReset] created.
// In the same atomic step, it sets [Ledger.EngineEpoch] to engineEpoch. Afterwards, reading an
// index up to and including that of r.Base() fails with a *CompactedError. You may still call
// [Ledger.Write] with changes that [Ledger.Cut] collected before the reset. That call discards the
// records, but keeps any [raft.HardState].
//
// Only the syncer (the goroutine that calls [Ledger.Write]) may call CommitReset. The goroutine
// that appends entries must not call Append, AppendRecord or Truncate during the reset. That
// goroutine may call Cut. CommitReset fails if engineEpoch does not fit in 32 bits, and can also
// return the errors of Flush. It waits for any running [Ledger.Provision] call.
func (l *Ledger) CommitReset(r *Reset, engineEpoch uint64) error {
	if err := l.usable(); err != nil {
		return err
	}
	if engineEpoch > math.MaxUint32 {
		return fmt.Errorf("ledger: engine epoch %d, at most %d is possible", engineEpoch, uint64(math.MaxUint32))
	}
	l.space.mu.Lock()
	defer l.space.mu.Unlock()
	old := l.group
	err := l.flushGroup(func(g *groupState) {
		g.ledgerEpoch, g.baseEpoch, g.engineEpoch = r.ledgerEpoch, r.baseEpoch, uint32(engineEpoch)
	})
	if err != nil {
		return err
	}
	l.restartAt(r)
	l.removeOld(l.names.base(old.baseEpoch))
	l.opts.Logger.Info("ledger reset", "group_id", uint64(l.opts.Identity.Group), "base", r.base.ID.String())
	return nil
}

// CommitEngineEpoch durably records which copy of the state machine's data is active (see
// [Ledger.EngineEpoch]). It does not change the log. It fails if epoch does not fit in 32 bits, and
// can also return the errors of Flush. Only the syncer (the goroutine that calls [Ledger.Write])
// may call CommitEngineEpoch.
func (l *Ledger) CommitEngineEpoch(epoch uint64) error {
	if err := l.usable(); err != nil {
		return err
	}
	if epoch > math.MaxUint32 {
		return fmt.Errorf("ledger: engine epoch %d, at most %d is possible", epoch, uint64(math.MaxUint32))
	}
	return l.flushGroup(func(g *groupState) { g.engineEpoch = uint32(epoch) })
}

// restartAt sets all state in memory to that of an empty ledger at r's base. REQUIRES: the space's
// lock.
func (l *Ledger) restartAt(r *Reset) {
	tip := baseTip(r.base)
	l.mu.Lock()
	x := &l.idx
	l.oldLedgers = append(l.oldLedgers, x.epoch)
	l.removedSegments = nil
	appended := x.tail.appended
	*x = index{base: r.base, epoch: r.ledgerEpoch, truncations: x.truncations + 1, tip: tip,
		tail: tail{appended: appended, synced: appended}}
	truncations := x.truncations
	l.mu.Unlock()

	s := &l.sync
	for _, wf := range s.files {
		_ = wf.f.Close() // it belongs to the discarded log
	}
	s.files, s.written, s.durable, s.appended, s.truncations = nil, tip, tip, appended, truncations
	s.lastMark, s.markedAt, s.pageEnd = mark{}, 0, 0

	p := &l.space
	_ = p.closeFile()
	p.epoch, p.spare = r.ledgerEpoch, nil
	p.begin(r.base.Position, l.segmentSize)
	from := uint64(pageFloor(r.base.Position))
	p.end.Store(from + min(firstChunk, l.segmentSize-from%l.segmentSize, l.opts.ChunkBytes))
}
