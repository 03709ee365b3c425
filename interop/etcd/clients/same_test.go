package clients

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
)

var (
	sameSeed  = flag.Uint64("seed", tier.Seed(), "chooses the requests of TestSameAsEtcd")
	sameSteps = flag.Int("steps", 3000, "how many requests TestSameAsEtcd makes")
)

// TestSameAsEtcd sends the same random requests to an etcd and to LedgerKV, which have to answer
// the same: revisions, errors and their texts included.
func TestSameAsEtcd(t *testing.T) {
	t.Parallel()
	t.Logf("-seed %d", *sameSeed)
	ctx := testContext(t)
	theirs, ours := pb.NewKVClient(dial(t, original(t)).ActiveConnection()), pb.NewKVClient(dial(t, serve(t)).ActiveConnection())
	g := generator{Rand: rand.New(rand.NewPCG(*sameSeed, 1)), revision: 1}
	for step := range *sameSteps {
		request := g.request()
		want, wantErr := send(ctx, theirs, request)
		got, gotErr := send(ctx, ours, request)
		where := fmt.Sprintf("step %d: %T %v", step, request, request)
		require.Equal(t, fmt.Sprint(wantErr), fmt.Sprint(gotErr), where)
		if wantErr == nil {
			g.note(want)
			require.Equal(t, text(want), text(got), where)
			if r, ok := request.(*pb.RangeRequest); ok {
				require.Equal(t, text(want), text(inParts(ctx, t, ours, r)), "in parts, %s", where)
			}
		}
	}
}

func send(ctx context.Context, c pb.KVClient, request proto.Message) (proto.Message, error) {
	switch r := request.(type) {
	case *pb.RangeRequest:
		return c.Range(ctx, r)
	case *pb.PutRequest:
		return c.Put(ctx, r)
	case *pb.DeleteRangeRequest:
		return c.DeleteRange(ctx, r)
	case *pb.CompactionRequest:
		return c.Compact(ctx, r)
	}
	return c.Txn(ctx, request.(*pb.TxnRequest))
}

// inParts reads a range as a stream.
func inParts(ctx context.Context, t *testing.T, c pb.KVClient, r *pb.RangeRequest) proto.Message {
	stream, err := c.RangeStream(ctx, r)
	require.NoError(t, err)
	whole := &pb.RangeResponse{}
	for {
		part, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return whole
		}
		require.NoError(t, err)
		proto.Merge(whole, part.RangeResponse)
	}
}

// text formats a response without the fields that differ between any two clusters.
func text(m proto.Message) string {
	m = proto.Clone(m)
	if h, ok := m.(interface{ GetHeader() *pb.ResponseHeader }); ok && h.GetHeader() != nil {
		h.GetHeader().ClusterId, h.GetHeader().MemberId, h.GetHeader().RaftTerm = 0, 0, 0
	}
	return strings.ReplaceAll(fmt.Sprint(m), "  ", " ") // its spaces are random
}

// generator makes requests about a few keys.
type generator struct {
	*rand.Rand
	revision int64 // the newest
	other    int
}

func (g *generator) note(response proto.Message) {
	if h, ok := response.(interface{ GetHeader() *pb.ResponseHeader }); ok {
		g.revision = max(g.revision, h.GetHeader().GetRevision())
	}
}

func (g *generator) chance(percent int) bool { return g.IntN(100) < percent }

func (g *generator) key() []byte { return []byte{'a' + byte(g.IntN(6))} }

func (g *generator) end() []byte {
	switch g.IntN(5) {
	case 0:
		return []byte{0}
	case 1, 2:
		return g.key()
	}
	return nil
}

// bounded is an end for deletes in transactions: etcd overlooks a put into one without an end.
func (g *generator) bounded() []byte {
	if g.chance(50) {
		return g.key()
	}
	return nil
}

func (g *generator) someRevision() int64 { return max(0, g.revision+2-int64(g.IntN(12))) }

func (g *generator) request() proto.Message {
	switch n := g.IntN(100); {
	case n < 25:
		return g.rangeRequest()
	case n < 45:
		return g.put(-1)
	case n < 55:
		return &pb.DeleteRangeRequest{Key: g.key(), RangeEnd: g.end(), PrevKv: g.chance(50)}
	case n < 57:
		return &pb.CompactionRequest{Revision: max(2, g.revision+1-int64(g.IntN(20)))}
	}
	return g.txn(0)
}

func (g *generator) rangeRequest() *pb.RangeRequest {
	r := &pb.RangeRequest{Key: g.key(), RangeEnd: g.end(), KeysOnly: g.chance(10), CountOnly: g.chance(10)}
	if g.chance(2) {
		r.Key = nil
	}
	if g.chance(30) {
		r.Limit = int64(g.IntN(4))
	}
	if g.chance(30) {
		r.Revision = g.someRevision()
	}
	if g.chance(30) {
		r.SortOrder, r.SortTarget = pb.RangeRequest_SortOrder(g.IntN(3)), pb.RangeRequest_SortTarget(g.IntN(5))
	}
	if g.chance(10) {
		r.MinModRevision, r.MaxCreateRevision = g.someRevision(), g.someRevision()
	}
	return r
}

func (g *generator) put(depth int) *pb.PutRequest {
	r := &pb.PutRequest{Key: g.key(), Value: fmt.Appendf(nil, "%d", g.IntN(5)), PrevKv: g.chance(30)}
	if g.chance(10) {
		r.IgnoreValue = true
		if g.chance(80) {
			r.Value = nil
		}
	}
	r.IgnoreLease = g.chance(10)
	if g.chance(3) && depth < 0 && !r.IgnoreValue && !r.IgnoreLease { // which of two faults is told differs
		r.Lease = 77
	}
	return r
}

func (g *generator) txn(depth int) *pb.TxnRequest {
	r := &pb.TxnRequest{}
	for range g.IntN(3) {
		r.Compare = append(r.Compare, g.compare())
	}
	for range g.IntN(3) {
		r.Success = append(r.Success, g.op(depth))
	}
	for range g.IntN(3) {
		r.Failure = append(r.Failure, g.op(depth))
	}
	return r
}

func (g *generator) compare() *pb.Compare {
	c := &pb.Compare{Key: g.key(), Result: pb.Compare_CompareResult(g.IntN(4)), Target: pb.Compare_CompareTarget(g.IntN(5))}
	if g.chance(30) {
		c.RangeEnd = g.end()
	}
	switch c.Target {
	case pb.Compare_VERSION:
		c.TargetUnion = &pb.Compare_Version{Version: int64(g.IntN(4)) - 1}
	case pb.Compare_CREATE:
		c.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: g.someRevision() - int64(g.IntN(2))*g.revision}
	case pb.Compare_MOD:
		c.TargetUnion = &pb.Compare_ModRevision{ModRevision: g.someRevision() - int64(g.IntN(2))*g.revision}
	case pb.Compare_LEASE:
		c.TargetUnion = &pb.Compare_Lease{Lease: int64(g.IntN(3)) - 1}
	case pb.Compare_VALUE:
		c.TargetUnion = &pb.Compare_Value{Value: fmt.Appendf(nil, "%d", g.IntN(5))}
	}
	return c
}

func (g *generator) op(depth int) *pb.RequestOp {
	switch n := g.IntN(100); {
	case n < 35:
		r := g.rangeRequest()
		if depth > 0 { // see "conflicts within a transaction" in docs/reference/etcd-compatibility.md
			r.Revision = 0
		}
		return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
	case n < 70:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: g.put(depth)}}
	case n < 90 && depth > 0 || depth == 2: // of a key that no other operation is about, as the store has a limit there
		g.other++
		return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{
			RequestDeleteRange: &pb.DeleteRangeRequest{Key: fmt.Appendf(nil, "z%d", g.other)},
		}}
	case n < 90:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{
			RequestDeleteRange: &pb.DeleteRangeRequest{Key: g.key(), RangeEnd: g.bounded(), PrevKv: g.chance(50)},
		}}
	}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: g.txn(depth + 1)}}
}
