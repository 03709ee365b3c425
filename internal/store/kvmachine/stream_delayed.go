package kvmachine

import (
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Workers copy a delayed message into keys when they reach it. Until then the stream has the only copy, so
// KeepFor and KeepBytes wait. The leader's sweep (stream_sweeper.go) notices when the workers have passed.
// A stream that is held far beyond its limits refuses appends, so that it can't fill the disk.

const (
	// heldAllowance is how many bytes any stream may hold beyond its limits. It is part of the format.
	heldAllowance = 64 << 20
	// maxHeldCounted limits the work of HeldStreams.
	maxHeldCounted = 1000
)

// delayedRange has the offsets [from, to), which include all delayed messages that workers may not have
// reached. It is zero if there are none.
type delayedRange struct{ from, to uint64 }

func (r *delayedRange) add(offset uint64) {
	if r.to == 0 {
		r.from = offset
	}
	r.to = offset + 1
}

func (r *delayedRange) dropBefore(offset uint64) {
	r.from = max(r.from, offset)
	if r.from >= r.to {
		*r = delayedRange{}
	}
}

// holdsBack reports whether a limit of the retention may have to wait for the range.
func (r *delayedRange) holdsBack(retention model.Retention) bool {
	return r.to != 0 && (retention.KeepFor > 0 || retention.KeepBytes > 0)
}

func isDelayed(op *model.Op) bool {
	return slices.ContainsFunc(op.Headers, func(h model.Header) bool {
		return h.Name == consumerkeys.AfterHeader || h.Name == consumerkeys.AtHeader
	})
}

// Delays reports whether a transaction appends a delayed message in any branch. Its proposer has to
// activate FormatMoves. TxnFormat does not say so, because older formats accept the headers and ignore them.
func Delays(t *model.Txn) bool {
	for _, ops := range [...][]model.Op{t.Success, t.Failure} {
		for i := range ops {
			if isDelayed(&ops[i]) || (ops[i].Kind == model.OpTxn && Delays(ops[i].Txn)) {
				return true
			}
		}
	}
	return false
}

// awaitsWorkers reports whether a segment ends after the start of the delayed range.
func (v *stream) awaitsWorkers(segment int) bool {
	end := v.index.End.Offset
	if segment+1 < len(v.segments) {
		end = v.segments[segment+1].offset
	}
	return v.delayed.to != 0 && end > v.delayed.from
}

// heldFrom returns the reading of the stream clock from which only a delayed message keeps the first
// segment, or 0 for never.
func (v *stream) heldFrom() uint64 {
	if len(v.segments) == 0 || !v.awaitsWorkers(0) {
		return 0
	}
	if v.displaced(0) {
		return 1
	}
	return v.agesOut(0)
}

// heldTooFar reports whether a delayed range keeps the stream far beyond its limits.
func (t *streamTable) heldTooFar(v *stream, delayed delayedRange) bool {
	if !delayed.holdsBack(v.retention) || len(v.segments) == 0 || delayed.from >= v.index.End.Offset {
		return false
	}
	first := 0
	for first+1 < len(v.segments) && v.segments[first+1].offset <= delayed.from {
		first++
	}
	before := v.segments[first].before
	size := v.appended - before
	var excess uint64
	if keep := v.retention.KeepBytes; keep > 0 && size > keep {
		excess = size - keep
	}
	for i := first; i < len(v.segments); i++ {
		if at := v.agesOut(i); at == 0 || at > t.clock {
			break
		}
		excess = max(excess, v.end(i)-before)
	}
	return excess > t.tuning.HeldAllowance && excess > size-excess
}

// refuseHeld refuses a branch that appends to a stream that is held far beyond its limits.
func (s *applier) refuseHeld(ops []model.Op) (refusal any, err error) {
	t := s.streams
	var checked []*stream
	for i := range ops {
		if ops[i].Kind != model.OpAppend {
			continue
		}
		v := t.byName[ops[i].Stream]
		if v == nil || !t.heldTooFar(v, v.delayed) || slices.Contains(checked, v) {
			continue
		}
		// The workers may have advanced since the last sweep.
		passed, _, err := consumedOffset(s.firstItem, v.info(), onlyWorkers)
		if err != nil {
			return nil, err
		}
		waiting := v.delayed
		waiting.dropBefore(passed)
		if t.heldTooFar(v, waiting) {
			return &model.InvalidError{Field: "stream", Err: model.ErrQuota, Problem: waiting.explainHold(v.name)}, nil
		}
		checked = append(checked, v)
	}
	return nil, nil
}

func (r *delayedRange) explainHold(stream string) string {
	return fmt.Sprintf("%q exceeds its retention, because delayed messages in offsets %d to %d wait for workers: "+
		"run the stream's workers, delete abandoned ones, trim it or raise its retention", stream, r.from, r.to-1)
}

// isHeld reports whether the clock has reached a result of heldFrom. REQUIRES: mu.
func (c *committedStreams) isHeld(from uint64) bool { return from != 0 && from <= max(c.clock, 1) }

// HeldStreams counts the streams that a delayed message keeps beyond their limits, up to maxHeldCounted.
// Safe from any goroutine.
func HeldStreams(m *Machine) (count int) {
	c := &m.streams.committed
	c.mu.RLock()
	defer c.mu.RUnlock()
	c.byHeldFrom.tree.Ascend(func(r ranked) bool {
		if !c.isHeld(r.rank) {
			return false
		}
		count++
		return count < maxHeldCounted
	})
	return count
}

// releaseDelayed lets retention remove the delayed messages that all workers have passed.
func (s *applier) releaseDelayed(v *stream) error {
	if !v.delayed.holdsBack(v.retention) {
		return nil
	}
	offset, _, err := consumedOffset(s.firstItem, v.info(), onlyWorkers)
	if err != nil {
		return err
	}
	v.delayed.dropBefore(offset)
	s.retain(v)
	return nil
}
