package etcd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"go.etcd.io/etcd/api/v3/mvccpb"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
)

// keys implements the KV service.
type keys struct {
	pb.UnimplementedKVServer
	*Server
}

// interval converts etcd's key and range end to the interval [from, to). A nil to means no upper bound.
func interval(key, end []byte) (from, to []byte) {
	switch {
	case len(end) == 0:
		return key, append(key[:len(key):len(key)], 0)
	case len(end) == 1 && end[0] == 0:
		return key, nil
	}
	return key, end
}

// isEmpty reports whether an interval can contain no key.
func isEmpty(from, to []byte) bool { return to != nil && bytes.Compare(from, to) >= 0 }

func keyValue(item *kv.Item) *mvccpb.KeyValue { return fill(new(mvccpb.KeyValue), item) }

func fill(to *mvccpb.KeyValue, item *kv.Item) *mvccpb.KeyValue {
	to.Key, to.Value, to.Version, to.Lease = item.Key, item.Value, int64(item.Version), int64(item.Lease)
	to.CreateRevision, to.ModRevision = outRevision(item.CreateRevision), outRevision(item.ModRevision)
	return to
}

// Range reads keys.
func (k *keys) Range(ctx context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	request := k.rangeRequest(ctx, r)
	return serve(ctx, k.Server, &request, func(ctx context.Context, _ service.Group) (*pb.RangeResponse, error) {
		return k.readPage(ctx, r)
	})
}

func (s *Server) rangeRequest(ctx context.Context, r *pb.RangeRequest) service.Request {
	request := s.request(ctx, service.OpRange)
	request.Invalid, request.Level = checkRange(r), levelOf(r.Serializable)
	if len(r.RangeEnd) == 0 {
		request.Op, request.Key = service.OpGet, r.Key
	} else {
		request.From, request.To = interval(r.Key, r.RangeEnd)
	}
	return request
}

func checkRange(r *pb.RangeRequest) error {
	_, order := pb.RangeRequest_SortOrder_name[int32(r.SortOrder)]
	_, target := pb.RangeRequest_SortTarget_name[int32(r.SortTarget)]
	switch {
	case len(r.Key) == 0:
		return rpctypes.ErrGRPCEmptyKey
	case !order || !target:
		return rpctypes.ErrGRPCInvalidSortOption
	}
	return nil
}

// read executes a range request.
func (s *Server) read(ctx context.Context, r *pb.RangeRequest, level kv.ReadLevel) (*pb.RangeResponse, error) {
	revision := kv.Latest
	if r.Revision > 0 {
		if revision = inRevision(r.Revision); revision == 0 { // the store was empty
			err := s.checkEmpty(ctx, level)
			return &pb.RangeResponse{Header: s.header()}, err
		}
	}
	if len(r.RangeEnd) == 0 && !r.CountOnly {
		found, err := s.store.GetWith(ctx, r.Key, kv.GetOptions{Revision: revision, Level: level})
		response := &pb.RangeResponse{}
		switch {
		case err == nil:
			response = buildRangeResponse(r, []kv.Item{found.Item}, 1)
		case !errors.Is(err, kv.ErrNotFound):
			return nil, err
		}
		response.Header = s.headerOf(r, found.Revision)
		return response, nil
	}
	opts := rangeOptions(r)
	opts.Revision, opts.Level = revision, level
	if r.CountOnly {
		opts.Limit = 1 // finds the revision; counts does the rest
	}
	result, err := s.store.Range(ctx, opts)
	if err != nil {
		return nil, err
	}
	count := result.Count
	if result.More {
		count, err = s.counts.of(ctx, span{opts.From, opts.To}, result.Revision)
		if errors.Is(err, kv.ErrCompacted) && r.Revision <= 0 { // compacted since the page was read
			return s.read(ctx, r, level)
		}
		if err != nil {
			return nil, err
		}
	}
	response := buildRangeResponse(r, result.Items, count)
	response.Header = s.headerOf(r, result.Revision)
	return response, nil
}

// headerOf returns the header for a range that was read at a revision. Clients start watches from
// the header's revision, so it must not be newer, unless they have requested a past revision.
func (s *Server) headerOf(r *pb.RangeRequest, read kv.Revision) *pb.ResponseHeader {
	if r.Revision > 0 {
		return s.header()
	}
	return s.headerAt(read)
}

// checkEmpty fails if the empty state before the first revision has been compacted.
func (s *Server) checkEmpty(ctx context.Context, level kv.ReadLevel) error {
	if _, err := s.store.View(ctx, kv.GetOptions{Level: level}); err != nil {
		return err
	}
	if compacted, _ := kvmachine.Revisions(bridge.Group(s.group)); compacted > 0 {
		return kv.ErrCompacted
	}
	return nil
}

// rangeOptions returns the store's options for a range request, at the newest revision.
// buildRangeResponse then filters and sorts the result.
func rangeOptions(r *pb.RangeRequest) kv.RangeOptions {
	from, to := interval(r.Key, r.RangeEnd)
	opts := kv.RangeOptions{
		From: from, To: to,
		KeysOnly: r.KeysOnly && r.SortTarget != pb.RangeRequest_VALUE, CountOnly: r.CountOnly,
	}
	limited := !r.CountOnly && r.Limit > 0 && r.Limit < kvlimit.MaxLimit && !isFiltered(r)
	switch {
	case r.SortTarget == pb.RangeRequest_KEY && !r.CountOnly && !isFiltered(r):
		opts.Reverse = r.SortOrder == pb.RangeRequest_DESCEND
		if limited {
			opts.Limit = int(r.Limit)
		}
	case limited && r.SortOrder == pb.RangeRequest_NONE: // etcd then sorts limit+1 keys
		opts.Limit = int(r.Limit) + 1
	}
	return opts
}

// isFiltered reports whether a range filters keys by their revisions.
func isFiltered(r *pb.RangeRequest) bool {
	return r.MinModRevision != 0 || r.MaxModRevision != 0 || r.MinCreateRevision != 0 || r.MaxCreateRevision != 0
}

// buildRangeResponse builds a response from items, filtered and sorted as requested. count is the number of
// keys in the whole interval.
func buildRangeResponse(r *pb.RangeRequest, items []kv.Item, count int) *pb.RangeResponse {
	response := &pb.RangeResponse{Count: int64(count), More: !r.CountOnly && count > len(items)}
	if r.CountOnly || len(items) == 0 {
		return response
	}
	within := func(value kv.Revision, lowest, highest int64) bool {
		return (lowest == 0 || outRevision(value) >= lowest) && (highest == 0 || outRevision(value) <= highest)
	}
	response.Kvs = make([]*mvccpb.KeyValue, 0, len(items))
	memory := make([]mvccpb.KeyValue, len(items))
	for i := range items {
		item := &items[i]
		if within(item.ModRevision, r.MinModRevision, r.MaxModRevision) &&
			within(item.CreateRevision, r.MinCreateRevision, r.MaxCreateRevision) {
			response.Kvs = append(response.Kvs, fill(&memory[i], item))
		}
	}
	if r.SortTarget != pb.RangeRequest_KEY {
		sign := 1
		if r.SortOrder == pb.RangeRequest_DESCEND {
			sign = -1
		}
		slices.SortStableFunc(response.Kvs, func(a, b *mvccpb.KeyValue) int {
			return sign * compareBy(r.SortTarget, a, b)
		})
	} else if isFiltered(r) && r.SortOrder == pb.RangeRequest_DESCEND {
		slices.Reverse(response.Kvs)
	}
	if r.Limit > 0 && int64(len(response.Kvs)) > r.Limit {
		response.Kvs, response.More = response.Kvs[:r.Limit], true
	}
	if r.KeysOnly {
		for _, x := range response.Kvs {
			x.Value = nil
		}
	}
	return response
}

func compareBy(target pb.RangeRequest_SortTarget, a, b *mvccpb.KeyValue) int {
	switch target {
	case pb.RangeRequest_VERSION:
		return cmp.Compare(a.Version, b.Version)
	case pb.RangeRequest_CREATE:
		return cmp.Compare(a.CreateRevision, b.CreateRevision)
	case pb.RangeRequest_MOD:
		return cmp.Compare(a.ModRevision, b.ModRevision)
	}
	return bytes.Compare(a.Value, b.Value)
}

// Put sets a key.
func (k *keys) Put(ctx context.Context, r *pb.PutRequest) (*pb.PutResponse, error) {
	if !r.PrevKv && !r.IgnoreValue && !r.IgnoreLease {
		request := k.request(ctx, service.OpPut)
		request.Invalid = k.opts.Limits.checkPut(r)
		request.Key, request.Value, request.Lease = r.Key, r.Value, kv.LeaseID(r.Lease)
		return serve(ctx, k.Server, &request, func(ctx context.Context, g service.Group) (*pb.PutResponse, error) {
			revision, err := g.Store.PutWith(ctx, r.Key, r.Value, kv.PutOptions{Lease: request.Lease})
			return &pb.PutResponse{Header: k.headerAt(revision)}, err
		})
	}
	response, err := k.single(ctx, service.OpPut, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}})
	if err != nil {
		return nil, err
	}
	put := response.Responses[0].GetResponsePut()
	put.Header = response.Header
	return put, nil
}

func (l Limits) checkPut(r *pb.PutRequest) error {
	switch {
	case len(r.Key) == 0:
		return rpctypes.ErrGRPCEmptyKey
	case len(r.Key)+len(r.Value) > l.requestBytes():
		return rpctypes.ErrGRPCRequestTooLarge
	case r.IgnoreValue && len(r.Value) != 0:
		return rpctypes.ErrGRPCValueProvided
	case r.IgnoreLease && r.Lease != 0:
		return rpctypes.ErrGRPCLeaseProvided
	}
	return nil
}

// DeleteRange deletes keys, all at one revision.
func (k *keys) DeleteRange(ctx context.Context, r *pb.DeleteRangeRequest) (*pb.DeleteRangeResponse, error) {
	op := &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r}}
	response, err := k.single(ctx, service.OpDeleteRange, op)
	if err != nil {
		return nil, err
	}
	deleted := response.Responses[0].GetResponseDeleteRange()
	deleted.Header = response.Header
	return deleted, nil
}

// Txn runs a transaction.
func (k *keys) Txn(ctx context.Context, r *pb.TxnRequest) (*pb.TxnResponse, error) {
	return k.txn(ctx, service.OpTxn, r)
}

// single runs one operation as a transaction, which is counted as op.
func (k *keys) single(ctx context.Context, op service.Op, r *pb.RequestOp) (*pb.TxnResponse, error) {
	return k.txn(ctx, op, &pb.TxnRequest{Success: []*pb.RequestOp{r}})
}

func (k *keys) txn(ctx context.Context, op service.Op, r *pb.TxnRequest) (*pb.TxnResponse, error) {
	request, txn := k.request(ctx, op), (*txnRequest)(r)
	if request.Txn, request.Invalid = txn, k.opts.Limits.checkTxn(r); request.Invalid == nil && txn.ReadOnly() {
		request.Level = levelOf(txn.serializable())
	}
	return serve(ctx, k.Server, &request, func(ctx context.Context, _ service.Group) (*pb.TxnResponse, error) {
		return k.transact(ctx, &request, r)
	})
}

// Compact makes the revisions below the given one unreadable.
func (k *keys) Compact(ctx context.Context, r *pb.CompactionRequest) (*pb.CompactionResponse, error) {
	request := k.request(ctx, service.OpCompact)
	err := k.run(ctx, &request, func(ctx context.Context) error { return k.compact(ctx, r.Revision) })
	return &pb.CompactionResponse{Header: k.header()}, err
}

func (s *Server) compact(ctx context.Context, revision int64) error {
	// Wait until this node has every revision that a client may have seen elsewhere.
	if _, err := s.store.View(ctx, kv.GetOptions{}); err != nil {
		return err
	}
	compacted, newest := kvmachine.Revisions(bridge.Group(s.group))
	switch {
	case revision > outRevision(newest):
		return kv.ErrFutureRevision
	case revision > outRevision(compacted):
	case compacted > 0 || revision < revisionOffset:
		return kv.ErrCompacted
	default:
		return nil // there is nothing to compact before the first revision
	}
	return s.store.Compact(ctx, inRevision(revision))
}
