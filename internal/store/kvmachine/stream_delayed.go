package kvmachine

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/consumerkeys"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Workers copy a delayed message into keys when they reach it. Until then the stream has the only copy, so
// KeepFor and KeepBytes wait. The leader's sweep (stream_sweeper.go) notices when the workers have passed.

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
			if isDelayed(&ops[i]) || ops[i].Kind == model.OpTxn && Delays(ops[i].Txn) {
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

// releaseDelayed lets retention remove the delayed messages that all workers have passed.
func (s *applier) releaseDelayed(v *stream, first firstItem) error {
	if !v.delayed.holdsBack(v.retention) {
		return nil
	}
	offset, _, err := consumedOffset(first, v.info(), onlyWorkers)
	if err != nil {
		return err
	}
	v.delayed.dropBefore(offset)
	s.retain(v)
	return nil
}
