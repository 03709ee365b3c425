package etcd

import (
	"context"
	"errors"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// transact executes a transaction of etcd's as one of the store's.
// REQUIRES: checkTxn(r) == nil.
func (s *Server) transact(ctx context.Context, request *service.Request, r *pb.TxnRequest) (*pb.TxnResponse, error) {
	response, err := s.execute(ctx, request, r, false)
	if dependsOnNestedBranches(r, err) {
		response, err = s.execute(ctx, request, r, true)
	}
	if late, ok := errors.AsType[lateError](err); ok {
		err = late.error
	}
	return response, err
}

// execute is transact. With decide, it leaves out the nested branches that will not run.
func (s *Server) execute(
	ctx context.Context, request *service.Request, r *pb.TxnRequest, decide bool,
) (*pb.TxnResponse, error) {
	reads := request.Level != nil // the service has already waited for the read level
	defer request.Hold.Accumulate(false)
	for {
		request.Hold.Accumulate(true) // the answer has the results of all reads
		t := translation{server: s, ctx: ctx, level: *levelOf(reads)}
		if decide {
			if err := t.decideNested(r); err != nil {
				return nil, err
			}
		}
		outer, err := t.txn(r)
		if err != nil {
			return nil, err
		}
		if err := s.svc.ChargeWrite(request, t.keptBytes); err != nil {
			return nil, err
		}
		txn := outer.txn
		if len(t.seen) > 0 {
			txn = model.If(t.seen...).Then(model.Nested(txn))
		}
		txn.Level = t.level
		result, err := s.store.Txn(ctx, txn)
		// The rights of a write are checked where it is applied. If none of its writes is left, as with a
		// delete of an empty range, they have to be checked here, as those of a read are.
		if err == nil && !reads && txn.ReadOnly() {
			err = s.svc.Stream(request).Check()
		}
		if errors.Is(err, kv.ErrNotFound) {
			err = rpctypes.ErrGRPCKeyNotFound
		}
		if err != nil {
			return nil, err
		}
		if len(t.seen) > 0 {
			if !result.Succeeded {
				continue
			}
			result = *result.Results[0].Txn
		}
		if err := outer.refusal(&result); err != nil {
			return nil, lateError{err}
		}
		if err := s.completeRanges(ctx, &outer.txn, &result); err != nil {
			return nil, err
		}
		header := s.headerAt(result.Revision)
		at := txnRevision{final: header.Revision, now: header.Revision}
		if changes(&result) {
			at.now--
		}
		response := outer.response(&result, &at)
		response.Header = header
		return response, nil
	}
}

// txnRevision tracks the revision during the execution of a transaction. It is the previous revision
// until the first change, and the final one from then on.
type txnRevision struct{ now, final int64 }

// changes reports whether a transaction has changed anything.
func changes(r *model.TxnResult) bool { return slices.ContainsFunc(r.Results, changed) }

func changed(r model.OpResult) bool {
	return r.Kind == model.OpPut || r.Deleted > 0 || (r.Txn != nil && changes(r.Txn))
}

// translation turns a transaction into one of the store's.
type translation struct {
	server *Server
	ctx    context.Context
	// seen has the revisions of the keys that decideNested has read.
	seen []model.Compare
	// keptBytes is the size of the values that are kept, and so written again.
	keptBytes int
	// level is that of the reads.
	level kv.ReadLevel
	// deleted holds the spans that earlier operations have deleted, since the store allows only one
	// write to a key in a transaction.
	deleted []span
	// decided is set by decideNested: whether the comparisons of each nested transaction hold, as long as seen does.
	decided map[*pb.TxnRequest]bool
	// depth is the nesting depth of the current transaction.
	depth int
}

// translated is a transaction of the store's, with the replies that build the responses of each branch.
type translated struct {
	txn                      model.Txn
	thenReplies, elseReplies []reply
	// thenError and elseError are why a branch can't be executed. It then has only probes.
	thenError, elseError error
}

// refusal returns why the branch that was taken can't be executed, or nil.
func (t *translated) refusal(r *model.TxnResult) error {
	err := t.elseError
	if r.Succeeded {
		err = t.thenError
	}
	if err != nil && slices.ContainsFunc(r.Results, probeMissed) {
		return rpctypes.ErrGRPCKeyNotFound
	}
	return err
}

// probes returns operations that write nothing, and count each key whose value or lease ops would
// keep. etcd reports the first error of a branch, and a missing key may come before the known one.
func probes(ops []model.Op) (out []model.Op) {
	for i := range ops {
		switch op := &ops[i]; {
		case op.KeepValue || op.KeepLease:
			from, to := interval(op.Key, nil)
			out = append(out, model.Range(kv.RangeOptions{From: from, To: to, CountOnly: true}))
		case op.Kind == model.OpTxn:
			inner := model.If(op.Txn.Compares...).Then(probes(op.Txn.Success)...).Else(probes(op.Txn.Failure)...)
			out = append(out, model.Nested(inner))
		}
	}
	return out
}

func probeMissed(r model.OpResult) bool {
	return (r.Range != nil && r.Range.Count == 0) || (r.Txn != nil && slices.ContainsFunc(r.Txn.Results, probeMissed))
}

// lateError refuses a transaction only if the branch that has it is taken.
type lateError struct{ error }

// Unwrap returns the reason.
func (e lateError) Unwrap() error { return e.error }

// reply builds the response of one etcd operation from the results of the store's operations.
type reply struct {
	results int
	make    func(results []model.OpResult, at *txnRevision) *pb.ResponseOp
}

func (t *translated) response(r *model.TxnResult, at *txnRevision) *pb.TxnResponse {
	replies := t.elseReplies
	if r.Succeeded {
		replies = t.thenReplies
	}
	response := &pb.TxnResponse{Header: &pb.ResponseHeader{}, Succeeded: r.Succeeded}
	results := r.Results
	for _, x := range replies {
		own := results[:x.results]
		results = results[x.results:]
		if slices.ContainsFunc(own, func(r model.OpResult) bool { return r.Txn == nil && changed(r) }) {
			at.now = at.final
		}
		response.Responses = append(response.Responses, x.make(own, at))
	}
	return response
}

func (t *translation) txn(r *pb.TxnRequest) (*translated, error) {
	out := &translated{}
	for _, c := range r.Compare {
		out.txn.Compares = append(out.txn.Compares, comparison(c))
	}
	var err error
	if held, ok := t.decided[r]; ok {
		if held {
			out.txn.Success, out.thenReplies, err = t.operations(r.Success)
		} else {
			out.txn.Failure, out.elseReplies, err = t.operations(r.Failure)
		}
		return out, err
	}
	if out.txn.Success, out.thenReplies, err = t.branch(r.Success); err != nil && !t.deferError(err, &out.thenError) {
		return nil, err
	}
	if out.txn.Failure, out.elseReplies, err = t.branch(r.Failure); err != nil && !t.deferError(err, &out.elseError) {
		return nil, err
	}
	return out, nil
}

// deferError stores a lateError in to, and reports whether it did. The error applies only if its
// branch is taken. In a nested transaction it is left to the enclosing branch, whose earlier
// operations would otherwise be written.
func (t *translation) deferError(err error, to *error) bool {
	late := lateError{}
	if t.depth > 0 || !errors.As(err, &late) {
		return false
	}
	*to = late.error
	return true
}

// branch translates operations that may not run, so that later ones can't rely on their deletes.
func (t *translation) branch(ops []*pb.RequestOp) ([]model.Op, []reply, error) {
	defer func(outer []span) { t.deleted = outer }(t.deleted)
	t.deleted = slices.Clip(t.deleted)
	return t.operations(ops)
}

func (t *translation) operations(ops []*pb.RequestOp) (out []model.Op, replies []reply, err error) {
	for _, op := range ops {
		var made []model.Op
		var r reply
		switch op := op.Request.(type) {
		case *pb.RequestOp_RequestRange:
			made, r, err = t.rangeOp(op.RequestRange)
		case *pb.RequestOp_RequestPut:
			made, r, err = t.putOp(op.RequestPut)
		case *pb.RequestOp_RequestDeleteRange:
			made, r = t.deleteOp(op.RequestDeleteRange)
		case *pb.RequestOp_RequestTxn:
			var inner *translated
			t.depth++
			inner, err = t.txn(op.RequestTxn)
			t.depth--
			if err == nil {
				made = []model.Op{model.Nested(inner.txn)}
				r = reply{1, func(results []model.OpResult, at *txnRevision) *pb.ResponseOp {
					return &pb.ResponseOp{Response: &pb.ResponseOp_ResponseTxn{
						ResponseTxn: inner.response(results[0].Txn, at),
					}}
				}}
			}
		}
		if err != nil {
			return probes(out), nil, err
		}
		out, replies = append(out, made...), append(replies, r)
	}
	return out, replies, nil
}

func rangeResponse(r *pb.RangeResponse, at *txnRevision) *pb.ResponseOp {
	r.Header = &pb.ResponseHeader{Revision: at.now}
	return &pb.ResponseOp{Response: &pb.ResponseOp_ResponseRange{ResponseRange: r}}
}

func (t *translation) rangeOp(r *pb.RangeRequest) ([]model.Op, reply, error) {
	if r.Revision > 0 { // a past revision can't change, so it is read in advance
		past, err := t.server.read(t.ctx, r, t.level)
		if err != nil {
			err = lateError{err}
		}
		return nil, reply{0, func(_ []model.OpResult, at *txnRevision) *pb.ResponseOp {
			return rangeResponse(past, at)
		}}, err
	}
	if len(r.RangeEnd) == 0 && !r.CountOnly {
		return []model.Op{model.Get(r.Key)}, reply{1, func(results []model.OpResult, at *txnRevision) *pb.ResponseOp {
			if !results[0].Found {
				return rangeResponse(&pb.RangeResponse{}, at)
			}
			return rangeResponse(buildRangeResponse(r, []kv.Item{results[0].Item}, 1), at)
		}}, nil
	}
	opts := rangeOptions(r)
	ops := []model.Op{model.Range(opts)}
	if opts.Limit > 0 {
		ops = append(ops, model.Range(kv.RangeOptions{From: opts.From, To: opts.To, CountOnly: true}))
	}
	return ops, reply{len(ops), func(results []model.OpResult, at *txnRevision) *pb.ResponseOp {
		return rangeResponse(buildRangeResponse(r, results[0].Range.Items, results[len(ops)-1].Range.Count), at)
	}}, nil
}

func (t *translation) putOp(r *pb.PutRequest) ([]model.Op, reply, error) {
	put := model.PutWith(r.Key, r.Value, kv.PutOptions{Lease: kv.LeaseID(r.Lease)})
	if r.IgnoreValue || r.IgnoreLease {
		if err := t.keepInMachine(&put, r); err != nil {
			return nil, reply{}, err
		}
	}
	ops := []model.Op{put}
	if r.PrevKv {
		ops = slices.Insert(ops, 0, model.Get(r.Key))
	}
	return ops, reply{len(ops), func(results []model.OpResult, at *txnRevision) *pb.ResponseOp {
		response := &pb.PutResponse{Header: &pb.ResponseHeader{Revision: at.now}}
		if results[0].Found {
			response.PrevKv = keyValue(&results[0].Item)
		}
		return &pb.ResponseOp{Response: &pb.ResponseOp_ResponsePut{ResponsePut: response}}
	}}, nil
}

// keepInMachine has the state machine fill in what a put keeps. A kept value is written again, so it
// is also read here, only to charge its size to the memory budget and to the user's write rate.
func (t *translation) keepInMachine(put *model.Op, r *pb.PutRequest) error {
	put.KeepValue, put.KeepLease = r.IgnoreValue, r.IgnoreLease
	if !r.IgnoreValue {
		return nil
	}
	found, err := t.server.store.GetWith(t.ctx, r.Key, kv.GetOptions{})
	t.keptBytes += len(found.Item.Value)
	if errors.Is(err, kv.ErrNotFound) {
		return nil // It may exist by the time the put is applied.
	}
	return err
}

func (t *translation) deleteOp(r *pb.DeleteRangeRequest) ([]model.Op, reply) {
	all := spanOf(r)
	var ops []model.Op
	if r.PrevKv && !isEmpty(all.from, all.to) {
		ops = append(ops, model.Range(kv.RangeOptions{From: all.from, To: all.to}))
	}
	if !isEmpty(all.from, all.to) {
		for _, left := range all.without(t.deleted) {
			ops = append(ops, model.DeleteRange(left.from, left.to))
		}
		t.deleted = append(t.deleted, all)
	}
	return ops, reply{len(ops), func(results []model.OpResult, at *txnRevision) *pb.ResponseOp {
		response := &pb.DeleteRangeResponse{Header: &pb.ResponseHeader{Revision: at.now}}
		for i := range results {
			response.Deleted += int64(results[i].Deleted)
			if found := results[i].Range; found != nil {
				for i := range found.Items {
					response.PrevKvs = append(response.PrevKvs, keyValue(&found.Items[i]))
				}
			}
		}
		return &pb.ResponseOp{Response: &pb.ResponseOp_ResponseDeleteRange{ResponseDeleteRange: response}}
	}}
}
