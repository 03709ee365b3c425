package service

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// checkRetention keeps a tenant within the store's default retention. All streams and keys share one
// log, so a message that is kept longer also keeps everything that others write after it.
func (r *Request) checkRetention(g Group) error {
	txn, ok := r.Txn.(*StoreTxn)
	if !ok || !r.tenant(access.Write) || !r.Writes() {
		return nil
	}
	most := kvmachine.StreamTotals(kvmachine.Of(g.Replica)).Default
	if !exceedsRetention((*model.Txn)(txn), most) {
		return nil
	}
	return rights.Denied("the user %s may not keep messages beyond the store's default retention "+
		"(keep for %v, keep %d bytes; 0 is no limit): set each of its limits, and no higher",
		r.user.Name, most.KeepFor, most.KeepBytes)
}

// exceedsRetention reports whether either branch sets a retention that lacks or raises a limit of most.
func exceedsRetention(t *model.Txn, most model.Retention) bool {
	above := func(limit, most uint64) bool { return most != 0 && (limit == 0 || limit > most) }
	exceeds := func(op model.Op) bool {
		switch r := op.Retention; op.Kind {
		case model.OpSetRetention:
			return above(uint64(r.KeepFor), uint64(most.KeepFor)) || above(r.KeepBytes, most.KeepBytes)
		case model.OpTxn:
			return exceedsRetention(op.Txn, most)
		}
		return false
	}
	return slices.ContainsFunc(t.Success, exceeds) || slices.ContainsFunc(t.Failure, exceeds)
}
