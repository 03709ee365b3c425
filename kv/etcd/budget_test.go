package etcd

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/status"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/kv"
)

// smallPort is an etcd port whose gRPC clients have 6 MiB for answers. Its store has 16 keys, k00
// to k15, of 512 KiB each.
type smallPort struct {
	address string
	store   *kv.Store
	// memory is the budget of gRPC, and jsonMemory that of the gateway.
	memory, jsonMemory *budget.Budget
}

func bigValue(i int) []byte { return bytes.Repeat([]byte{byte(i)}, 512<<10) }

func serveSmall(t *testing.T) smallPort {
	store := openStore(t, kv.BTree)
	for i := range 16 {
		_, err := store.Put(t.Context(), fmt.Appendf(nil, "k%02d", i), bigValue(i))
		require.NoError(t, err)
	}
	s, err := New(Options{Store: store})
	require.NoError(t, err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	p := smallPort{address: l.Addr().String(), store: store, memory: budget.New(8 << 20), jsonMemory: s.svc.Budget}
	s.svc.Budget = p.memory
	go s.Serve(l)
	t.Cleanup(func() {
		defer s.Close()
		for _, memory := range []*budget.Budget{p.memory, p.jsonMemory} {
			require.Eventually(t, func() bool {
				used := memory.Stats().Used
				return used["requests"]+used["answers"]+used["streams"]+used["waiting"]+used["stalled"] == 0
			}, time.Minute, time.Millisecond, "all memory is released when the clients have gone")
		}
	})
	return p
}

func (p smallPort) dial(t *testing.T) *grpc.ClientConn {
	conn, err := grpc.NewClient("passthrough:///"+p.address, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(64<<10), grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(64<<20)))
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn
}

func TestAnswersBeyondTheBudgetAreRefused(t *testing.T) {
	t.Parallel()
	client := pb.NewKVClient(serveSmall(t).dial(t))
	list, err := client.Range(t.Context(), &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("k11")},
		grpc.UseCompressor(gzip.Name))
	require.NoError(t, err, "a list may take nearly all memory for answers")
	require.Len(t, list.Kvs, 11)
	for i, item := range list.Kvs {
		require.True(t, bytes.Equal(bigValue(i), item.Value), i)
	}

	_, err = client.Range(t.Context(), &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")})
	require.Equal(t, codes.ResourceExhausted, status.Code(err))
	require.ErrorContains(t, err, "raise memory_budget")

	get := &pb.RangeRequest{Key: []byte("k00"), Revision: 2}
	past := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: get}}
	_, err = client.Txn(t.Context(), &pb.TxnRequest{Success: slices.Repeat([]*pb.RequestOp{past}, 100)})
	require.ErrorContains(t, err, "raise memory_budget", "the reads of a transaction add up")

	_, err = client.Txn(t.Context(), &pb.TxnRequest{Compare: slices.Repeat([]*pb.Compare{{}}, 100_000)})
	require.ErrorIs(t, err, rpctypes.ErrGRPCTooManyOps)
}

func TestAWatchGetsAllEventsWhileAnotherClientDoesNotRead(t *testing.T) {
	t.Parallel()
	p := serveSmall(t)
	unread, err := p.dial(t).NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true}, pb.KV_Range_FullMethodName)
	require.NoError(t, err)
	require.NoError(t, unread.SendMsg(&pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("k11")}))
	_, err = unread.Header() // The answer is complete. While it is built, it can still give way to the watch.
	require.NoError(t, err)
	require.Greater(t, p.memory.Stats().Used["answers"], 5<<20)

	stream, err := pb.NewWatchClient(p.dial(t)).Watch(t.Context())
	require.NoError(t, err)
	create := &pb.WatchCreateRequest{Key: []byte("k"), RangeEnd: []byte("l"), StartRevision: 1}
	request := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
	require.NoError(t, stream.Send(request))
	for next := 0; next < 16; {
		response, err := stream.Recv()
		require.NoError(t, err)
		for _, e := range response.Events {
			require.Equal(t, fmt.Sprintf("k%02d", next), string(e.Kv.Key))
			next++
		}
	}
	require.EqualValues(t, 1, p.memory.Stats().Evictions)
}

func TestTheGatewayCountsInTheBudget(t *testing.T) {
	t.Parallel()
	p := serveSmall(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	post := func(path, body string) (int, *bufio.Reader) {
		url := "http://" + p.address + "/v3/" + path
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
		require.NoError(t, err)
		response, err := http.DefaultClient.Do(request)
		require.NoError(t, err)
		t.Cleanup(func() { response.Body.Close() })
		return response.StatusCode, bufio.NewReader(response.Body)
	}
	_, events := post("watch", `{"create_request":{"key":"eA=="}}`)
	line, err := events.ReadString('\n')
	require.NoError(t, err)
	require.Contains(t, line, `"created":true`)
	require.Positive(t, p.jsonMemory.Stats().Used["streams"])
	code, _ := post("kv/put", `{"key":"eA==","value":"eQ=="}`)
	require.Equal(t, http.StatusOK, code)
	line, err = events.ReadString('\n')
	require.NoError(t, err)
	require.Contains(t, line, `"eQ=="`)

	read := `{"request_range":{"key":"azAw","revision":2}}`
	for body, problem := range map[string]string{
		`{"success":[` + strings.Repeat(read+",", 99) + read + `]}`: "raise memory_budget",
		`{"compare":[` + strings.Repeat("{},", 100_000) + `{}]}`:    "too many operations",
	} {
		code, answer := post("kv/txn", body)
		text, err := io.ReadAll(answer)
		require.NoError(t, err)
		require.NotEqual(t, http.StatusOK, code)
		require.Contains(t, string(text), problem)
	}
}

func TestTheKeysOfALeaseNeedMemoryOnlyIfTheyAreAskedFor(t *testing.T) {
	t.Parallel()
	p := serveSmall(t)
	lease, err := p.store.Grant(t.Context(), time.Hour)
	require.NoError(t, err)
	for batch := range 10 {
		var puts []kv.Op
		for i := range 100 {
			puts = append(puts, kv.PutWith(fmt.Appendf(nil, "%04000d", 100*batch+i), nil, kv.PutOptions{Lease: lease}))
		}
		_, err := p.store.Txn(t.Context(), kv.If().Then(puts...))
		require.NoError(t, err)
	}
	client := pb.NewLeaseClient(p.dial(t))
	_, err = client.LeaseTimeToLive(t.Context(), &pb.LeaseTimeToLiveRequest{ID: int64(lease), Keys: true})
	require.ErrorContains(t, err, "raise memory_budget")
	left, err := client.LeaseTimeToLive(t.Context(), &pb.LeaseTimeToLiveRequest{ID: int64(lease)})
	require.NoError(t, err)
	require.EqualValues(t, 3600, left.GrantedTTL)
}

func TestIdleStreamsOfStrangersYieldTheirMemory(t *testing.T) {
	t.Parallel()
	p := serveSmall(t)
	_, err := p.store.ChangeAccess(t.Context(), 0, setRoot)
	require.NoError(t, err)
	client := pb.NewWatchClient(p.dial(t))
	for range 100 {
		_, err := client.Watch(t.Context())
		require.NoError(t, err)
	}
	require.Eventually(t, func() bool { return p.memory.Stats().Used["streams"] >= 100*streamBytes },
		time.Minute, time.Millisecond)

	var holds [2]budget.Hold // two users, who together need nearly the whole pool
	for i := range holds {
		conn := p.memory.Conn(func() {})
		defer conn.Close()
		holds[i] = conn.Hold(1)
		defer holds[i].Release()
		require.Eventually(t, func() bool { return holds[i].Keep(5<<19) == nil }, time.Minute, 10*time.Millisecond)
	}
	require.EqualValues(t, 1, p.memory.Stats().Evictions)
}
