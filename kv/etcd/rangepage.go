package etcd

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv"
)

// acceptsShortPage reports whether a range may return fewer keys than it asks for, with More.
// Without a limit, most clients never look at More, and would take a part for the whole. In another
// order than by key, a client could not continue after the last key.
func acceptsShortPage(r *pb.RangeRequest) bool {
	return r.Limit > 0 && r.Limit < kvlimit.MaxLimit && r.SortTarget == pb.RangeRequest_KEY
}

// readPage is read for a range outside a transaction, whose interval may exceed the memory budget.
func (s *Server) readPage(ctx context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	read := func() (*pb.RangeResponse, error) { return s.read(ctx, r, kv.Local) }
	if acceptsShortPage(r) && !isFiltered(r) {
		return budget.Paged(budget.From(ctx), read)
	}
	response, err := read()
	if !errors.Is(err, kv.ErrTooLarge) || !selectsWithoutValues(r) {
		return response, err
	}
	for {
		response, err = s.readSelected(ctx, r)
		if r.Revision > 0 || !errors.Is(err, kv.ErrCompacted) { // The newest revision is never compacted.
			return response, err
		}
	}
}

// selectsWithoutValues reports whether a range returns the values of only some of the keys that it
// visits, and can choose those without their values.
func selectsWithoutValues(r *pb.RangeRequest) bool {
	return (r.Limit > 0 || isFiltered(r)) && !r.KeysOnly && r.SortTarget != pb.RangeRequest_VALUE
}

// readSelected filters, sorts and limits the keys alone, and then reads the values of those that remain.
func (s *Server) readSelected(ctx context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	hold := budget.From(ctx)
	hold.Accumulate(true)
	defer hold.Accumulate(false)
	keysOnly := proto.CloneOf(r)
	keysOnly.KeysOnly = true
	response, err := s.read(ctx, keysOnly, kv.Local)
	if err != nil {
		return nil, err
	}
	at := kv.GetOptions{Revision: inRevision(response.Header.Revision), Level: kv.Local}
	if r.Revision > 0 {
		at.Revision = inRevision(r.Revision)
	}
	bytes := 0
	for i, selected := range response.Kvs {
		if acceptsShortPage(r) && bytes >= hold.PageBytes() {
			response.Kvs, response.More = response.Kvs[:i], true
			break
		}
		found, err := s.store.GetWith(ctx, selected.Key, at)
		if err != nil {
			return nil, err
		}
		selected.Value = found.Item.Value
		bytes += kvlimit.ItemOverheadBytes + len(selected.Key) + len(selected.Value)
	}
	return response, nil
}
