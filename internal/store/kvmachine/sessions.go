package kvmachine

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// sessionState has the results of a session's writes, so that a retried write is not executed
// again. A session is a lease, and ends with it.
//
// A client numbers the writes of a session from 1. With each write, it sends the lowest number for
// which it has no response. Results below that are no longer needed.
type sessionState struct {
	acknowledged uint64 // the lowest sequence that the client has no answer to
	// results has as many slots as the most writes that were ever in flight at once. A new result
	// takes the first slot whose result is acknowledged.
	results []keptResult
	// bytes is the memory of their values.
	bytes int64
	// large counts the results of at least largeResult bytes.
	large int
}

// keptResult is the stored result of a write.
type keptResult struct {
	sequence uint64 // 0 if the slot has no attribute
	// key and value are the slot's attribute. value has the sequence (8), the lowest unacknowledged
	// sequence (8), the revision (8), the subject if any, and the output of appendResult.
	key, value []byte
}

const resultHeaderSize = 24

// answer decodes the stored revision and result.
func (r *keptResult) answer() (revision statemachine.Revision, data any, err error) {
	_, result := r.split()
	data, err = decodeResult(result)
	if refusal, refused := data.(*model.InvalidError); refused {
		refusal.Field, refusal.Problem = "write of a session", fmt.Sprintf("an earlier attempt was refused: %v", refusal.Err)
	}
	return statemachine.Revision(binary.LittleEndian.Uint64(r.value[16:])), data, err
}

func resultKey(id model.LeaseID, place int) []byte {
	key := binary.BigEndian.AppendUint64(append(make([]byte, 0, 11), resultAttribute), uint64(id))
	return binary.BigEndian.AppendUint16(key, uint16(place))
}

// find returns the result of an unacknowledged write, or nil.
func (s *sessionState) find(sequence uint64) *keptResult {
	for i := range s.results {
		if s.results[i].sequence == sequence {
			return &s.results[i]
		}
	}
	return nil
}

// largeResult is the size in bytes from which a result's attribute is removed when the result is
// acknowledged. A smaller one stays until it is overwritten, which is less work.
const largeResult = 512

// keep adds the result of a write to the state. Those below lowest are acknowledged.
func (s *sessionState) keep(
	batch statemachine.Batch, id model.LeaseID, lowest, sequence uint64, revision statemachine.Revision,
	subject []byte, data any,
) error {
	s.acknowledged = lowest
	place := len(s.results)
	for i := range s.results {
		r := &s.results[i]
		if r.sequence >= lowest {
			continue
		}
		place = min(place, i)
		if len(r.value) >= largeResult {
			if err := setAttribute(batch, r.key, nil); err != nil {
				return err
			}
			s.bytes -= int64(cap(r.value))
			s.large--
			r.sequence, r.value = 0, nil
		}
		if s.large == 0 { // The other slots have nothing to remove.
			break
		}
	}
	if place == len(s.results) {
		s.results = append(s.results, keptResult{})
	}
	r := &s.results[place]
	if r.key == nil {
		r.key = resultKey(id, place)
	}
	// The results of a session are often alike, so the last one's size avoids growing the buffer.
	value := binary.LittleEndian.AppendUint64(make([]byte, 0, max(resultHeaderSize, len(r.value))), sequence)
	value = binary.LittleEndian.AppendUint64(value, lowest)
	value = binary.LittleEndian.AppendUint64(value, uint64(revision))
	value = appendResult(append(value, subject...), withoutMessage(data))
	s.setValue(r, value)
	r.sequence = sequence
	return setAttribute(batch, r.key, r.value)
}

// setValue replaces the value of a slot that has no large one.
func (s *sessionState) setValue(r *keptResult, value []byte) {
	s.bytes += int64(cap(value) - cap(r.value))
	if len(value) >= largeResult {
		s.large++
	}
	r.value = value
}

// load reads a result from its attribute. The result written last determines what is acknowledged.
func (s *sessionState) load(place int, a statemachine.Attribute) {
	for len(s.results) <= place {
		s.results = append(s.results, keptResult{})
	}
	s.results[place] = keptResult{sequence: binary.LittleEndian.Uint64(a.Value), key: bytes.Clone(a.Key)}
	s.setValue(&s.results[place], bytes.Clone(a.Value))
	s.acknowledged = max(s.acknowledged, binary.LittleEndian.Uint64(a.Value[8:]))
}

// forget removes the attributes.
func (s *sessionState) forget(batch statemachine.Batch) error {
	for _, r := range s.results {
		if r.sequence == 0 {
			continue
		}
		if err := setAttribute(batch, r.key, nil); err != nil {
			return err
		}
	}
	return nil
}

// withoutMessage returns a result as the state stores it: without the message of a refusal, which
// differs between versions.
func withoutMessage(data any) any {
	if refusal, refused := data.(*model.InvalidError); refused {
		return &model.InvalidError{Err: refusal.Err}
	}
	return data
}

// SameInSession reports whether an entry has the same effect and result in a session, unless it is refused there
// with model.ErrTooLarge. A session cuts range reads short, and makes a reservation take effect.
func SameInSession(entry []byte) bool {
	if entry[envelopeHeaderSize] != commandTxn {
		return true
	}
	var c command
	return c.decode(entry, math.MaxUint32) == nil && once.Carries(&c.txn)
}

// once executes the current command, unless its session has already done so. In that case it
// returns the stored result. Commands that changed nothing are remembered too: an earlier attempt
// may still be in flight, and must not change anything after the client was told that nothing was
// done.
func (s *applier) once() (revision statemachine.Revision, data any, err error) {
	c := &s.command
	l := s.leases.byID[model.LeaseID(c.session.ID)]
	if l == nil {
		return s.revision, &model.InvalidError{
			Field: "session", Problem: fmt.Sprintf("%d has ended", c.session.ID),
			Err: model.ErrSessionEnded,
		}, nil
	}
	w, session := c.session, &l.session
	lowest := max(session.acknowledged, w.Acknowledged)
	if w.Sequence < lowest || w.Sequence-lowest >= kvlimit.MaxSessionWrites {
		return s.revision, malformed("session", "expected a sequence of %d to %d, found %d",
			lowest, lowest+kvlimit.MaxSessionWrites-1, w.Sequence), nil
	}
	subject := c.appendSubject(make([]byte, 0, subjectSize))
	if kept := session.find(w.Sequence); kept != nil {
		if earlier, _ := kept.split(); !bytes.Equal(earlier, subject) {
			return s.revision, malformed("session",
				"expected a sequence for each write, found %d used for another one before", w.Sequence), nil
		}
		return kept.answer()
	}
	if s.backlogged() {
		return s.revision, errBacklog, nil
	}
	data, err = s.execute()
	if err != nil || l.ended { // a session that has ended itself keeps nothing
		return s.revision, data, err
	}
	return s.revision, data, s.keepResult(l, lowest, w.Sequence, subject, data)
}

// keepResult adds the result of the current command to a session.
func (s *applier) keepResult(l *lease, lowest, sequence uint64, subject []byte, data any) error {
	err := l.session.keep(s.batch, l.id, lowest, sequence, s.revision, subject, data)
	s.leases.recount(l)
	return err
}
