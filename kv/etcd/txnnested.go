package etcd

import (
	"errors"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// dependsOnNestedBranches reports whether a transaction that was refused with err may succeed once it is known
// which of its nested branches run. Such a refusal has written nothing.
func dependsOnNestedBranches(r *pb.TxnRequest, err error) bool {
	if err == nil {
		return false
	}
	_, late := errors.AsType[lateError](err)
	return (late || errors.Is(err, model.ErrDuplicateWrite)) && len(nestedIn(r)) > 0
}

// nestedIn returns the transactions that are nested in r, at any depth.
func nestedIn(r *pb.TxnRequest) (all []*pb.TxnRequest) {
	for _, op := range slices.Concat(r.Success, r.Failure) {
		if inner := op.GetRequestTxn(); inner != nil {
			all = append(append(all, inner), nestedIn(inner)...)
		}
	}
	return all
}

// decideNested evaluates the comparisons of all nested transactions in one read. That is possible because they
// see the state before the transaction. It adds conditions to seen that hold until a compared key changes.
func (t *translation) decideNested(r *pb.TxnRequest) error {
	nested := nestedIn(r)
	var questions, counts []model.Op
	for _, inner := range nested {
		var compares []model.Compare
		for _, c := range inner.Compare {
			compares = append(compares, comparison(c))
			if from, to := interval(c.Key, c.RangeEnd); !isEmpty(from, to) {
				counts = append(counts, model.Range(model.RangeOptions{From: from, To: to, CountOnly: true}))
			}
		}
		questions = append(questions, model.Nested(model.If(compares...)))
	}
	read := model.Do(append(questions, counts...)...)
	read.Level = t.level
	result, err := t.server.store.Txn(t.ctx, read)
	if err != nil {
		return err
	}
	t.decided = map[*pb.TxnRequest]bool{}
	for i, inner := range nested {
		t.decided[inner] = result.Results[i].Txn.Succeeded
	}
	for i, found := range result.Results[len(nested):] {
		keys := counts[i].Range
		t.seen = append(t.seen, model.ModRevision(keys.From).Less(result.Revision+1).ForRange(keys.To),
			model.Count(keys.From, keys.To).Equals(uint64(found.Range.Count)))
	}
	return nil
}
