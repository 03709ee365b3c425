package workers

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A round takes no further step once it has reached one of these sizes.
const (
	roundBytes = 1 << 20
	roundOps   = 4096
)

// errStale means that the scheduler has to load its state again.
var errStale = errors.New("stream: the consumer was changed")

// round collects the writes of one transaction of the scheduler.
type round struct {
	writes map[string]model.Op
	// bodies may be written ahead of the transaction, because nothing refers to them yet.
	bodies []model.Op
	counts map[status]int64
	bytes  int
	// changed is set if the round has to commit even without writes.
	changed bool
}

func newRound() round { return round{writes: map[string]model.Op{}, counts: map[status]int64{}} }

func opBytes(op model.Op) int { return len(op.Key) + len(op.Value) + 16 }

func (r *round) write(op model.Op) {
	r.writes[string(op.Key)] = op
	r.bytes += opBytes(op)
}

// setStatus moves a ticket to another counter, or with "" to none.
func (r *round) setStatus(t *ticket, to status) {
	r.counts[t.Status]--
	r.counts[to]++
	t.Status = to
}

func (s *scheduler) roundFull() bool {
	return s.round.bytes >= s.maxBytes || len(s.round.writes)+len(s.round.bodies) >= roundOps
}

// commit writes the round, together with the changed claims, the state and the record.
func (s *scheduler) commit(ctx context.Context) error {
	for _, m := range s.members {
		if m.changed {
			s.round.write(model.Put(s.Keys.numbered(claimsDir, m.id), s.claimsOf(m).encode()))
			m.changed = false
		}
	}
	if len(s.round.writes) == 0 && !s.round.changed {
		return nil
	}
	r := s.round
	s.round = newRound()
	var ops []model.Op
	size := 0
	for _, op := range r.bodies {
		ops = append(ops, op)
		size += opBytes(op)
		if size >= s.maxBytes {
			if _, err := s.fenced(ctx, ops...); err != nil {
				return err
			}
			ops = nil
			size = 0
		}
	}
	for _, key := range slices.Sorted(maps.Keys(r.writes)) {
		ops = append(ops, r.writes[key])
	}
	for name, delta := range r.counts {
		if name != "" && delta != 0 {
			ops = append(ops, model.Add(s.Keys.key(countDir+string(name)), delta))
		}
	}
	s.summarize()
	ops = append(ops, s.Keys.putRecord(s.record), model.Put(s.Keys.key(stateName), encode(&s.state)))
	revision, err := s.fenced(ctx, ops...)
	if err == nil {
		s.revision = revision
		s.seen = revision
	}
	return err
}

// fenced writes if the scheduler is still elected, and everything that it has read still holds.
func (s *scheduler) fenced(ctx context.Context, ops ...model.Op) (model.Revision, error) {
	unchanged := model.ModRevision(s.Keys.key(recordName)).Equals(s.revision)
	samePause := model.ModRevision(s.Keys.key(pausedName)).Equals(s.pausedAt)
	r, err := s.DB.Txn(ctx, model.If(s.elected, unchanged, samePause, kvop.StreamSeen(s.Stream, s.seen)).Then(ops...))
	if err == nil && !r.Succeeded {
		err = errStale
	}
	return r.Revision, err
}

// summarize describes the window in the state and the record.
func (s *scheduler) summarize() {
	s.window = slices.DeleteFunc(s.window, func(j *job) bool { return !j.inWindow })
	runs := s.state.Open[:0]
	end := uint64(0)
	for i, j := range s.window {
		if i == 0 || j.Offset != end {
			runs = append(runs, j.Offset-end, 0)
		}
		runs[len(runs)-1]++
		end = j.Offset + 1
	}
	s.state.Open = runs
	s.state.Format = s.neededFormat()
	low := s.state.low()
	s.record.Generation = s.state.Generation
	s.record.Offset = &low
	s.record.Work = &progress{Ahead: s.state.Next - low - uint64(len(s.window))}
}

// low returns the first offset that the stream still has to keep.
func (s *state) low() uint64 {
	if len(s.Open) > 0 {
		return s.Open[0]
	}
	return s.Next
}

// offsets expands Open.
func (s *state) offsets() (all []uint64) {
	next := uint64(0)
	for i := 0; i+1 < len(s.Open); i += 2 {
		next += s.Open[i]
		for range min(s.Open[i+1], windowJobs+pageJobs) {
			all = append(all, next)
			next++
		}
	}
	return all
}

// inStream reports whether a message is unfinished and not parked, or has yet to be appended.
func (s *state) inStream(generation, offset uint64) bool {
	if generation != s.Generation {
		return false
	}
	end := uint64(0)
	for i := 0; i+1 < len(s.Open) && offset >= end; i += 2 {
		start := end + s.Open[i]
		end = start + s.Open[i+1]
		if start <= offset && offset < end {
			return true
		}
	}
	return offset >= s.Next
}

// setError shows why the consumer is not advancing, and reports whether that changes the record.
func (r *record) setError(err error) bool {
	before := r.Error
	if err == nil {
		r.Error = ""
		r.FailingSince = time.Time{}
		return before != ""
	}
	r.Error = errorText(err)
	if before == "" {
		r.FailingSince = time.Now().UTC()
	}
	return r.Error != before
}

func (k Keys) putRecord(r record) model.Op {
	value, _ := json.Marshal(r) // Only a year above 9999 fails.
	return model.Put(k.key(recordName), value)
}
