package node

import (
	"fmt"

	"github.com/ledgerkv/ledgerkv/raft"
)

// An asynchronous append names the term that its caller's replica knew, and a leader refuses it in
// any other term. That keeps the order of one goroutine's appends: the term that a replica knows
// only rises, terms rise along the log, and within a term all appends take the same path, which may
// lose but never reorders them.
//
// An append of a Sequence also names its predecessor, unless that is known to have succeeded. The
// leader refuses it unless it has appended the predecessor in the same term. A log that has an entry
// has all earlier entries of that term, so no later leader can open a hole.

// appendOrder holds the conditions under which a leader may append a proposal. The zero value has none.
type appendOrder struct {
	term raft.Term
	// sequence identifies a Sequence in its process, and number counts its appends from 1.
	sequence, number uint64
	// after is the number that the leader must have appended last for the sequence, or 0.
	after uint64
}

// sequenceID identifies a Sequence in the cluster. boot is 0 for one on the leader itself.
type sequenceID struct{ boot, sequence uint64 }

func (p *Pending) sequenceID() sequenceID {
	id := sequenceID{sequence: p.order.sequence}
	if p.remoteCaller != nil {
		id.boot = p.remoteCaller.boot
	}
	return id
}

// maxSequences is how many of the most recently used sequences a leader is sure to remember.
const maxSequences = 1 << 14

// sequenceTips holds the number that a leader has appended last for each sequence. Owner.
type sequenceTips struct {
	// recent replaces older when it is full.
	recent, older map[sequenceID]uint64
}

func (t *sequenceTips) get(id sequenceID) uint64 { return max(t.recent[id], t.older[id]) }

func (t *sequenceTips) set(id sequenceID, number uint64) {
	if t.recent == nil || len(t.recent) == maxSequences {
		t.older = t.recent
		t.recent = map[sequenceID]uint64{}
	}
	t.recent[id] = number
}

var errPreviousMissing = fmt.Errorf("%w: the leader has no record of the previous append", ErrSequenceBroken)

// refuseOutOfOrder fails the proposals whose appendOrder is not met, and returns the others. Those
// of sequences must then be appended or refused all together.
func (pr *proposer) refuseOutOfOrder(batch []*Pending) []*Pending {
	term := pr.r.roles.load().Term
	inBatch := map[sequenceID]uint64{}
	kept := batch[:0]
	for _, p := range batch {
		if p.order.term != 0 && p.order.term != term {
			p.complete(Proposed{}, pr.r.notLeaderError())
			continue
		}
		if p.order.sequence != 0 {
			id := p.sequenceID()
			if p.order.after != 0 && p.order.after != max(inBatch[id], pr.sequences.get(id)) {
				p.complete(Proposed{}, errPreviousMissing)
				continue
			}
			inBatch[id] = p.order.number
		}
		kept = append(kept, p)
	}
	return kept
}
