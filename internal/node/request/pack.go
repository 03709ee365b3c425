package request

import (
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// share is a proposal's part of an entry that holds several. It is zero for a proposal with its own entry.
type share struct {
	// position counts from 0, and sharers is the number of proposals.
	position, sharers int32
}

// Pack returns the entry that several proposals share. body holds their bodies in order. Each proposal still has its
// own waiter, so its caller's deadline and its outcome are its own. Raft loop.
func Pack(proposals []*Pending, body []byte) raft.Entry {
	for i, p := range proposals {
		p.share = share{position: int32(i), sharers: int32(len(proposals))}
	}
	proposals[0].crc = ledger.BodyChecksum(body)
	return raft.Entry{Kind: raft.KindData, Size: raft.RecordSize(len(body)), Body: body}
}

// Sharers returns the number of proposals in p's entry, including p.
func (p *Pending) Sharers() int { return max(1, int(p.share.sharers)) }

// OwnResult returns p's part of its entry's result. If the machine has refused a whole pack, that is the refusal.
func (p *Pending) OwnResult(r statemachine.Result) statemachine.Result {
	if each, ok := r.Data.([]statemachine.Result); ok && p.share.sharers > 0 {
		return each[p.share.position]
	}
	return r
}
