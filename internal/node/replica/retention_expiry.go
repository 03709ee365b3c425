package replica

import (
	"github.com/ledgerkv/ledgerkv/raft"
)

// proposeExpiry makes the leader propose an exact trim of the entries that are older than KeepFor.
func (rt *retention) proposeExpiry() {
	// The little space that a full log keeps in reserve is for trims that free a segment.
	if !rt.opts.ExpiresExactly() || !rt.driver.leads() || rt.r.Failed() || rt.ledger.Shortage() != nil {
		return
	}
	// The trim ends with a data entry. So trim entries cause no further trims, and a reader that has seen all data
	// can continue.
	keep := rt.ages.expired(rt.clock.Monotonic(), rt.opts.KeepFor).data + 1
	first := max(rt.ledger.BaseID().Index+1, raft.Index(rt.progress.trimmedTo.Load()))
	committed := raft.Index(rt.progress.commit.Load())
	if keep <= first || keep > committed+1 || len(rt.exact.pending) > 0 {
		return
	}
	body := raft.AppendTrim(nil, keep)
	trim := raft.Entry{Kind: raft.KindTrim, Size: raft.RecordSize(len(body)), Body: body}
	if rt.core.Propose([]raft.Entry{trim, trim}) == nil {
		rt.proposed = max(rt.proposed, keep)
		rt.driver.takeOutput(nil, nil)
	}
}
