package ledger

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/raft"
)

// Repair restores the damaged files of a ledger by copying from other replicas, whose logs hold the
// same bytes. Package node runs repairs automatically. The design is described in
// docs/internals/adr/0013-repair.md. A Repair is not safe for concurrent use.
//
// Call Step until it reports that the repair is done. Whenever Request returns a request, send it
// to the other replicas. Each replica answers with AnswerRepair; pass the answers to Receive. If
// Request still returns a request once you have passed the answers to Receive, call EndRound. A
// repair can safely be interrupted at any point, even by a crash.
type Repair struct {
	opts  Options
	names layout
	// path is the file in which the damage was found.
	path string
	// l is the open ledger. Otherwise closed is set.
	l      *Ledger
	closed *closedLog

	// surveyed is set if the following fields are up to date with the files.
	surveyed bool
	group    groupState
	mark     mark
	// truncations is the truncation count of an open ledger's index.
	truncations uint64
	// spans are the parts of the log that remain to be checked.
	spans []span
	// changed: something was written. It is never reset.
	changed bool

	// request is the pending request, and answers holds the other replicas' answers to it.
	request *repairRequest
	answers map[raft.NodeID]repairAnswer
	// action is the work that an answer has made possible. The next Step runs it.
	action func() error
}

// span is a part of the log that is checked from its end to its beginning.
type span struct {
	// want is the next record to check, and known the oldest entry at or after it whose ID is known.
	want  link
	known raft.EntryID
	// after is the entry that precedes the span.
	after Tip
}

// ErrUnrepairable means that a Repair can't fix the damage, so do not call Step again.
var ErrUnrepairable = errors.New("ledger: this damage can't be repaired")

// Step does the next piece of the repair's disk work, and reports whether the repair is complete.
// Step makes no progress while the repair needs an answer from another replica (see Request). After
// an error other than ErrUnrepairable, Step may be called again. If the ledger is open, call Step
// only from the goroutine that calls [Ledger.Write], and flush all writes first.
func (r *Repair) Step() (done bool, err error) {
	if r.l != nil {
		if err := r.l.usable(); err != nil {
			return false, err
		}
		r.surveyed = r.surveyed && r.current()
	}
	action := r.action
	r.action = nil
	switch {
	case !r.surveyed:
		r.spans, r.request = nil, nil
		if r.l != nil {
			err = r.surveyOpen()
		} else {
			done, err = r.surveyClosed()
		}
		r.surveyed = err == nil
	case action != nil:
		err = action()
	case r.request != nil:
	case len(r.spans) > 0:
		err = r.checkSpan()
	case r.l != nil:
		return true, nil
	default:
		r.surveyed = false // Run recovery again to confirm the result.
	}
	if err != nil {
		r.surveyed, r.request = false, nil
	}
	return done && err == nil, err
}

// Changed reports whether the repair has written anything.
func (r *Repair) Changed() bool { return r.changed }

// checkSpan moves over the intact records at the end of the first span, or requests the damaged one.
func (r *Repair) checkSpan() error {
	s := &r.spans[0]
	if r.spanDone(s) {
		return r.endSpan()
	}
	if r.closed != nil && r.skipSegment(s) {
		return nil
	}
	var records []Record
	if size := r.group.segmentSize; s.want.index > 0 && s.want.end > 0 {
		limit := int(min(s.want.end-s.after.End, repairBytes))
		var err error
		if records, err = readChain(r.opts.FS, r.segmentPath(s.want.segment(size)), s.want, limit, size); err != nil {
			return err
		}
	}
	if len(records) > 0 {
		return r.advance(records, false)
	}
	q := repairRequest{want: s.want}
	if r.closed != nil {
		q.asksLeader, q.known, q.suspect = true, s.known, r.suspect(s)
	}
	r.ask(q)
	return nil
}

// spanDone reports whether a span has been checked completely.
func (r *Repair) spanDone(s *span) bool {
	if r.closed == nil {
		return s.want.index <= s.after.ID.Index
	}
	base := &r.closed.rec.idx.base
	return r.closed.baseKnown &&
		(s.want.matches(s.after) || s.want.index <= base.ID.Index || s.want.end <= base.Position)
}

func (r *Repair) endSpan() error {
	s := r.spans[0]
	r.spans = r.spans[1:]
	switch {
	case s.want.matches(s.after):
		return r.patchFiller(s.after, s.want.end)
	case r.closed == nil:
		return fmt.Errorf("%w: the records of %s do not chain to entry %d", ErrUnrepairable, r.path, s.after.ID.Index)
	}
	base := baseTip(r.closed.rec.idx.base)
	if s.want.matches(base) {
		return r.patchFiller(base, s.want.end)
	}
	return r.setEnd(base) // The base is committed, so a log that conflicts with it is not.
}

// advance moves the first span over records, which begin with the wanted one. With write set they
// come from another replica.
func (r *Repair) advance(records []Record, write bool) error {
	s := r.spans[0]
	end, n := s.want.end, 0
	for ; n < len(records) && !r.spanDone(&s); n++ {
		s.want, s.known = linkBefore(&records[n]), records[n].ID
	}
	if write {
		if err := r.patchLog(s.want.end, joinRecords(records[:n])); err != nil {
			return err
		}
	}
	r.spans[0] = s
	return r.patchFiller(records[0].tip(), end)
}

func (r *Repair) ask(q repairRequest) {
	if r.closed != nil {
		q.term = max(r.group.hard.Term, r.closed.last.Term)
	}
	r.request, r.answers = &q, map[raft.NodeID]repairAnswer{}
}

// Request returns an encoded request for data that the repair needs. Send the request to the other
// replicas, which answer with [AnswerRepair]. Request returns nil if [Repair.Step] can proceed
// without an answer.
func (r *Repair) Request() []byte {
	if r.request == nil {
		return nil
	}
	return r.request.encode()
}

// Receive processes another replica's answer to the request that [Repair.Request] returned. It
// returns an error if the answer is malformed. Receive does not block.
func (r *Repair) Receive(from raft.NodeID, answer []byte) error {
	a, err := decodeRepairAnswer(answer)
	if err != nil || r.request == nil {
		return err
	}
	q := r.request
	if first, _, err := DecodeRecord(a.records); err == nil && q.want.index > 0 {
		if records := chainIn(a.records, first.Position, q.want, r.group.segmentSize); len(records) > 0 {
			r.proceed(func() error { return r.advance(records, true) })
			return nil
		}
	}
	if q.asksLeader && r.mayFollow(&a) {
		r.proceed(func() error { return r.setEnd(a.end) })
		return nil
	}
	a.records = nil
	r.answers[from] = a
	return nil
}

func (r *Repair) proceed(action func() error) { r.request, r.action = nil, action }

// EndRound ends the wait for answers to [Repair.Request]. Call it when no replica has supplied the
// requested data. Then continue to call Step and Request. If the repair still needs the data, it
// requests the data again. The returned string describes the missing data, and says why each
// replica in peers did not supply that data.
//
// The second result is nil unless the ledger is open and a peer has already trimmed the damaged
// entry. That result then describes where the peer's log begins. Pass it to [Ledger.TrimTo] to trim
// the damaged entry from this log too. EndRound does not block.
func (r *Repair) EndRound(peers []raft.NodeID) (missing string, trimmed *raft.Base) {
	if r.request == nil {
		return "", nil
	}
	missing = r.describe(peers)
	for _, id := range slices.Sorted(maps.Keys(r.answers)) {
		b := r.answers[id].base
		if b == nil || r.request.end() || b.ID.Index < r.request.want.index {
			continue
		}
		usable := len(b.Configuration.Members) > 0 || (r.closed != nil && r.closed.opts.Joined)
		if usable && (trimmed == nil || b.ID.Index < trimmed.ID.Index) {
			trimmed = b
		}
	}
	switch {
	case r.closed == nil: // Try the other spans first.
		r.spans, r.request = append(r.spans[1:], r.spans[0]), nil
		return missing, trimmed
	case trimmed != nil:
		base := *trimmed
		r.proceed(func() error { return r.setBase(base) })
	case r.uncommitted():
		r.proceed(func() error { return r.setEnd(r.closed.rec.idx.tip) })
	default:
		clear(r.answers)
	}
	return missing, nil
}

// describe returns a description of the current request and of each peer's answer.
func (r *Repair) describe(peers []raft.NodeID) string {
	var b strings.Builder
	lacks := "has no intact copy"
	switch want := r.request.want; {
	case r.request.end():
		lacks = "does not lead"
		fmt.Fprintf(&b, "the log may have lost entries after entry %d, and only a leader can tell", r.closed.last.Index)
	case want.index == 0 || want.end == 0:
		fmt.Fprintf(&b, "%s is damaged or missing", r.names.base(r.group.baseEpoch))
	default:
		fmt.Fprintf(&b, "entry %d, which ends by position %d, is damaged or missing in %s",
			want.index, want.end, r.segmentPath(want.segment(r.group.segmentSize)))
	}
	for _, id := range peers {
		if _, answered := r.answers[id]; answered {
			fmt.Fprintf(&b, "; %s %s", id, lacks)
		} else {
			fmt.Fprintf(&b, "; %s does not answer", id)
		}
	}
	return b.String()
}
