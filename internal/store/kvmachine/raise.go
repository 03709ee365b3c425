package kvmachine

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/backup/revisions"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// raiseAttribute: → raiseState.lead (8), then the last revision before each gap (8) and its floor (8).
const (
	raiseAttribute = 'g'
	gapSize        = 16
)

// raiseState is what a store remembers of the raises of its revision. It is never modified.
type raiseState struct {
	// lead is how far the last floor was ahead of its entry's time, in microseconds. A minimum or a
	// wrong clock puts a store ahead, and later raises have to keep that distance.
	lead uint64
	gaps revisions.Gaps
}

var errNoSkipping = errors.New("kv: a restored store needs an engine whose batch is a statemachine.SkippingBatch")

// AppendRaise appends to dst the log entry that raises the store's revision to at least floor. The
// entry compacts all earlier revisions and renews every lease. It needs FormatRaise. REQUIRES: floor
// comes from revisions.Floor.
func AppendRaise(dst []byte, floor model.Revision) []byte {
	return appendNumbers(dst, commandRaise, uint64(floor))
}

// Gaps returns the revisions that m has skipped. They include a gap before any revision after it
// can be read. Safe from any goroutine.
func Gaps(m *Machine) revisions.Gaps {
	if state := m.raises.Load(); state != nil {
		return state.gaps
	}
	return nil
}

// raise executes the command of AppendRaise.
func (s *applier) raise(floor statemachine.Revision) error {
	batch, ok := s.batch.(statemachine.SkippingBatch)
	if !ok {
		return errNoSkipping
	}
	now := uint64(max(s.entry.Time, 0) / int64(time.Microsecond))
	floor = max(floor, s.revision+1)
	if earlier := s.machine.raises.Load(); earlier != nil && earlier.lead > 0 {
		floor = max(floor, statemachine.Revision(now+earlier.lead))
	}
	state := &raiseState{
		lead: uint64(floor) - min(now, uint64(floor)),
		gaps: Gaps(s.machine).With(revisions.Gap{Last: model.Revision(s.revision), Floor: model.Revision(floor)}),
	}
	s.machine.raises.Store(state)
	if err := setAttribute(batch, []byte{raiseAttribute}, state.encode()); err != nil {
		return err
	}
	batch.AdvanceTo(floor)
	s.revision, s.raised = floor, true
	for id := range s.leases.byID { // Their owners could not renew them while the store was down.
		s.leases.renew(id)
	}
	_, err := s.compact(floor)
	return err
}

// encode returns the value of raiseAttribute, which is nil for a nil state.
func (r *raiseState) encode() []byte {
	if r == nil {
		return nil
	}
	value := binary.LittleEndian.AppendUint64(nil, r.lead)
	for _, gap := range r.gaps {
		value = binary.LittleEndian.AppendUint64(value, uint64(gap.Last))
		value = binary.LittleEndian.AppendUint64(value, uint64(gap.Floor))
	}
	return value
}

// decodeRaiseState reads the value of raiseAttribute. REQUIRES: it has 8 bytes and whole gaps.
func decodeRaiseState(value []byte) *raiseState {
	c := newCursor(value)
	state := &raiseState{lead: c.number()}
	for len(c.Rest) > 0 {
		gap := revisions.Gap{Last: model.Revision(c.number()), Floor: model.Revision(c.number())}
		state.gaps = append(state.gaps, gap)
	}
	return state
}
