package ledger

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// The request of a Repair and its answer (docs/internals/format/peer-protocol.md, "Calls").

type repairRequest struct {
	// want is the missing record. It is zero if the log's end is missing.
	want link
	// asksLeader asks a leader for the entry with which the log must end instead, unless the leader
	// has the entry in known.
	asksLeader bool
	known      raft.EntryID
	// suspect, if not zero, is an entry that is dropped if no other voter has it.
	suspect raft.EntryID
	// term is the lowest term of a leader that a closed replica follows, and 0 for an open one.
	term raft.Term
}

// end reports whether the request is for the end of the log.
func (q *repairRequest) end() bool { return q.asksLeader && q.known.Index == 0 }

type repairAnswer struct {
	// lacks: the replica certainly does not hold the suspect.
	lacks bool
	// leaderTerm, if not 0, is the term of a leader whose log has the entry end.
	leaderTerm raft.Term
	end        Tip
	// base is the replica's, or nil if it can't be read.
	base *raft.Base
	// records end with the wanted one.
	records []byte
}

func appendFlag(b []byte, set bool) []byte {
	if set {
		return append(b, 1)
	}
	return append(b, 0)
}

func appendID(b []byte, id raft.EntryID) []byte {
	le := binary.LittleEndian
	return le.AppendUint64(le.AppendUint64(b, uint64(id.Index)), uint64(id.Term))
}

func (q *repairRequest) encode() []byte {
	le := binary.LittleEndian
	b := le.AppendUint64(nil, uint64(q.want.index))
	b = le.AppendUint32(le.AppendUint64(b, uint64(q.want.end)), q.want.checksum)
	b = appendID(appendID(appendFlag(b, q.asksLeader), q.known), q.suspect)
	return le.AppendUint64(b, uint64(q.term))
}

func decodeRepairRequest(b []byte) (q repairRequest, err error) {
	f := newFieldReader(b)
	q.want.index, q.want.end, q.want.checksum = raft.Index(f.Uint64()), raft.Position(f.Uint64()), f.Uint32()
	q.asksLeader, q.known, q.suspect, q.term = f.Byte() != 0, f.id(), f.id(), raft.Term(f.Uint64())
	if f.End() != nil || q.want.end%8 != 0 {
		return q, fmt.Errorf("ledger: a repair request of %d bytes is malformed", len(b))
	}
	return q, nil
}

func (a *repairAnswer) encode() []byte {
	le := binary.LittleEndian
	b := appendID(le.AppendUint64(appendFlag(nil, a.lacks), uint64(a.leaderTerm)), a.end.ID)
	b = le.AppendUint32(le.AppendUint64(b, uint64(a.end.End)), a.end.Checksum)
	var base []byte
	if a.base != nil {
		base = encodeBase(*a.base)
	}
	return append(append(le.AppendUint32(b, uint32(len(base))), base...), a.records...)
}

func decodeRepairAnswer(b []byte) (a repairAnswer, err error) {
	f := newFieldReader(b)
	a.lacks, a.leaderTerm = f.Byte() != 0, raft.Term(f.Uint64())
	a.end.ID, a.end.End, a.end.Checksum = f.id(), raft.Position(f.Uint64()), f.Uint32()
	if base := f.Fixed(f.count(1)); len(base) > 0 {
		a.base = new(raft.Base)
		*a.base, err = decodeBase(base)
	}
	if f.Err != nil {
		err = fmt.Errorf("%d bytes are too short", len(b))
	}
	if err = errors.Join(err, checkBase(raft.Base{ID: a.end.ID, Position: a.end.End})); err != nil {
		return a, fmt.Errorf("ledger: the answer to a repair request: %w", err)
	}
	a.records = f.Rest
	return a, nil
}

// RepairSource describes the local replica, from which [AnswerRepair] reads the data that another
// replica needs.
type RepairSource struct {
	// FS and Dir locate the replica's files. The files may be damaged or in use.
	FS  vfs.FS
	Dir string
	// Ledger is the replica's open ledger. If the ledger is closed for repair, leave Ledger nil and
	// set Repair to the repair in progress.
	Ledger *Ledger
	Repair *Repair
	// LeaderTerm is the term in which the replica is the leader, or 0 if it is not the leader. The
	// caller must discard the result of AnswerRepair if the replica's leadership or term changed
	// during that call.
	LeaderTerm raft.Term
}

// RepairTerm decodes a request from [Repair.Request], and returns the Raft term of the replica that
// sent the request. It returns 0 if that replica's ledger is open or the request is malformed. If
// the receiver is a leader with a lower term, it must step down. The repair may need to ask a
// leader where the log ends, and ignores what a leader with a lower term says about that.
func RepairTerm(request []byte) raft.Term {
	q, err := decodeRepairRequest(request)
	if err != nil {
		return 0
	}
	return q.term
}

// AnswerRepair returns the answer to a request that another replica created with [Repair.Request].
// The answer holds up to 1 MiB of records, or a single record that is larger than 1 MiB. The
// records need not be committed. AnswerRepair writes nothing, and fails only if the request is
// malformed.
func AnswerRepair(s RepairSource, request []byte) ([]byte, error) {
	q, err := decodeRepairRequest(request)
	if err != nil {
		return nil, err
	}
	var a repairAnswer
	names := layout{s.Dir}
	if g, err := readGroup(s.FS, names.group()); err == nil {
		if base, err := readBase(s.FS, names.base(g.baseEpoch)); err == nil {
			a.base = &base
		}
		if q.want.index > 0 && q.want.end > 0 {
			path := names.segment(g.ledgerEpoch, q.want.segment(g.segmentSize))
			records, _ := readChain(s.FS, path, q.want, repairBytes, g.segmentSize) // the peer asks again
			a.records = joinRecords(records)
		}
	}
	switch {
	case s.Ledger != nil:
		a.lacks = q.suspect.Index > 0 && s.Ledger.lacks(q.suspect)
		if q.asksLeader && s.LeaderTerm != 0 {
			if end, ok := s.Ledger.replacementFor(q.known); ok {
				a.leaderTerm, a.end = s.LeaderTerm, end
			}
		}
	case s.Repair != nil:
		a.lacks = q.suspect.Index > 0 && s.Repair.lacks(q.suspect)
	}
	return a.encode(), nil
}

// mayHaveLostEntries reports whether a replica may have lost entries that it has acknowledged.
func mayHaveLostEntries(h raft.HardState) bool { return h.VotesLost || h.VoteFloor != raft.EntryID{} }

// lacks reports whether the replica certainly does not hold an entry, in its log or in a snapshot.
func (l *Ledger) lacks(id raft.EntryID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !mayHaveLostEntries(l.group.hard) && id.Index > l.idx.base.ID.Index && !l.idx.has(id)
}

// lacks is Ledger.lacks for a log with a hole, which may hide any entry up to its last one.
func (r *Repair) lacks(id raft.EntryID) bool {
	c := r.closed
	return c != nil && r.surveyed && !c.endLost && !mayHaveLostEntries(r.group.hard) &&
		(c.last.Index < id.Index || c.last.Term < id.Term)
}

// replacementFor returns the entry of a leader's log with which a follower's log has to end, if the
// follower has an entry that the leader lacks, or does not know its last entry (id is zero).
func (l *Ledger) replacementFor(id raft.EntryID) (Tip, bool) {
	tip := l.Tip()
	if id.Index == 0 || id.Index > tip.ID.Index {
		return tip, true
	}
	if term, err := l.TermAt(id.Index); err != nil || term == id.Term {
		return Tip{}, false
	}
	tip, err := l.tipAt(id.Index)
	return tip, err == nil
}
