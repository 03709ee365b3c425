//go:build memory && linux

package etcd_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	mib       = 1 << 20
	memoryCap = 1024 * mib
	// floodTime is the least time for which each load runs.
	floodTime = 1500 * time.Millisecond
)

// TestMemoryStaysBounded runs the server with 200 MiB of data. Under each load its peak resident
// memory has to stay below 1 GiB, and a well-behaved client has to be served.
func TestMemoryStaysBounded(t *testing.T) {
	binary, err := testproc.LedgerKV.Build(t.Context(), t.TempDir())
	require.NoError(t, err)
	// The garbage collector has to know the cap. This is the limit that the server derives from a cgroup
	// of 1 GiB.
	for _, engine := range []string{"pebble", "btree"} {
		t.Run(engine, func(t *testing.T) { checkMemory(t, binary, engine, "768MiB") })
	}
}

func checkMemory(t *testing.T, binary, engine, heapLimit string) {
	t.Parallel()
	n := startNode(t, binary, engine, heapLimit)
	n.fill(t)
	t.Logf("after loading 200 MiB: peak RSS %d MiB", n.peak(t)/mib)

	all, err := n.kv.Range(t.Context(), &pb.RangeRequest{Key: []byte("small/"), RangeEnd: []byte("small0")})
	require.NoError(t, err, "a list of 100 MiB, as Kubernetes reads it")
	require.Len(t, all.Kvs, 25600)
	require.Equal(t, "small/25599", string(all.Kvs[25599].Key))
	_, err = n.kv.Range(t.Context(), etcdAll)
	require.Equal(t, codes.ResourceExhausted, status.Code(err))
	require.ErrorContains(t, err, "memory_budget")

	for _, l := range loads {
		t.Run(l.name, func(t *testing.T) { n.survives(t, l) })
	}
	_, err = pb.NewAuthClient(n.conn).UserAdd(t.Context(), &pb.AuthUserAddRequest{Name: "root", Password: "secret"})
	require.NoError(t, err)
	password := &pb.AuthenticateRequest{Name: "root", Password: "secret"}
	login, err := pb.NewAuthClient(n.conn).Authenticate(t.Context(), password)
	require.NoError(t, err)
	n.token = login.Token
	for _, l := range anonymousLoads {
		t.Run(l.name, func(t *testing.T) { n.survives(t, l) })
	}
}

// load is the work of conns connections, none of which reads an answer.
type load struct {
	name  string
	conns int
	run   func(ctx context.Context, n *testNode)
}

var (
	bigKey     = []byte("big/000")
	etcdAll    = &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}
	etcdGet    = &pb.RangeRequest{Key: bigKey}
	etcdList   = &pb.RangeRequest{Key: []byte("big/000"), RangeEnd: []byte("big/020")}
	etcdSorted = &pb.RangeRequest{Key: []byte("small/"), RangeEnd: []byte("small0"), SortTarget: pb.RangeRequest_VALUE}
	etcdLogin  = &pb.AuthenticateRequest{Name: "root", Password: strings.Repeat("x", 1400<<10)}
	etcdWatch  = &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
		CreateRequest: &pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: 2, PrevKv: true}}}

	etcdPut = &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte("x")}}}
	// etcdReads asks for 3,000 MiB, etcdWrites returns 4 MiB, and etcdWide has 12,800 operations.
	etcdReads  = repeated(30, nested(repeated(100, reading(&pb.RangeRequest{Key: bigKey, Revision: 100}))))
	etcdWrites = &pb.TxnRequest{Success: append(repeated(3, reading(etcdGet)).Success, etcdPut)}
	etcdWide   = repeated(100, nested(repeated(127, reading(&pb.RangeRequest{Key: []byte("none")}))))

	clientWrites = &rpc.TxnArgs{Txn: model.Do(model.Get(bigKey), model.Get(bigKey), model.Get(bigKey),
		model.Range(model.RangeOptions{Prefix: []byte("big/")}), model.Put([]byte("x"), nil))}
	clientWide = &rpc.TxnArgs{Txn: model.Do(slices.Repeat([]model.Op{model.Get([]byte("none"))}, kvlimit.MaxOps)...)}
)

var loads = []load{
	{"client port, unread answers", 200, clientCalls(25, rpc.VerbGet, &rpc.GetArgs{Key: bigKey})},
	{"client port, unlimited ranges", 200, clientCalls(10, rpc.VerbRange,
		&rpc.RangeArgs{RangeOptions: model.RangeOptions{MaxBytes: 1 << 30}})},
	{"client port, large transactions", 100, mix(clientCalls(20, rpc.VerbTxn, clientWrites),
		clientCalls(2, rpc.VerbTxn, clientWide))},
	{"client port, watches and logs", 100, mix(clientCalls(20, rpc.VerbWatch, &rpc.WatchArgs{Revision: 1}),
		clientCalls(20, rpc.VerbLogFollow, &rpc.LogFollowArgs{From: 1, MaxBytes: 4 * mib}))},
	{"gRPC, unread answers", 100, grpcCalls(40, "KV/Range", etcdGet)},
	{"gRPC, unlimited ranges", 30, mix(grpcCalls(5, "KV/Range", etcdAll), grpcCalls(5, "KV/Range", etcdSorted),
		grpcCalls(20, "KV/Range", etcdList))},
	{"gRPC, large transactions", 30, mix(grpcCalls(2, "KV/Txn", etcdReads), grpcCalls(30, "KV/Txn", etcdWrites),
		grpcCalls(2, "KV/Txn", etcdWide))},
	{"gRPC, watches", 100, grpcCalls(20, "Watch/Watch", etcdWatch)},
	{"JSON, unread answers", 2000, jsonCall("kv/range", &pb.RangeRequest{Key: bigKey, RangeEnd: []byte("big/005")})},
	{"JSON, unlimited ranges", 300, mix(jsonCall("kv/range", etcdAll), jsonCall("kv/range", etcdList))},
	{"JSON, large transactions", 60, mix(jsonCall("kv/txn", etcdReads), jsonCall("kv/txn", etcdWrites),
		jsonCall("kv/txn", etcdWide))},
}

var anonymousLoads = []load{
	{"client port, large anonymous requests", 100, clientCalls(2, rpc.VerbPut,
		&rpc.PutArgs{Key: []byte("x"), Value: make([]byte, 3*mib)})},
	{"gRPC, large logins", 50, grpcCalls(20, "Auth/Authenticate", etcdLogin)},
	{"JSON, large logins", 1000, jsonCall("auth/authenticate", etcdLogin)},
	{"admin port, unfinished requests", 40, func(ctx context.Context, n *testNode) {
		post(ctx, n.admin, "/metrics", make([]byte, mib-1), mib)
	}},
}

func reading(r *pb.RangeRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
}

func nested(r *pb.TxnRequest) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: r}}
}

func repeated(n int, op *pb.RequestOp) *pb.TxnRequest {
	return &pb.TxnRequest{Success: slices.Repeat([]*pb.RequestOp{op}, n)}
}

// mix runs several loads at once, each on its own connection.
func mix(runs ...func(context.Context, *testNode)) func(context.Context, *testNode) {
	return func(ctx context.Context, n *testNode) {
		var all sync.WaitGroup
		for _, run := range runs {
			all.Go(func() { run(ctx, n) })
		}
		all.Wait()
	}
}

// deafConn stops reading after the node's welcome.
type deafConn struct {
	net.Conn
	ctx     context.Context
	greeted bool
}

func (c *deafConn) Read(b []byte) (int, error) {
	if c.greeted {
		<-c.ctx.Done()
		return 0, io.EOF
	}
	c.greeted = true
	return c.Conn.Read(b)
}

func clientCalls(calls int, verb rpc.Verb, args rpc.Message) func(context.Context, *testNode) {
	return func(ctx context.Context, n *testNode) {
		dial := func(_ context.Context, address string) (net.Conn, error) {
			conn, err := net.Dial("tcp", address)
			return &deafConn{Conn: conn, ctx: ctx}, err
		}
		conn, err := rpc.Dial(ctx, n.client, rpc.ConnOptions{Dial: dial})
		if err != nil {
			return
		}
		defer conn.Close()
		for range calls {
			if verb.Streams() {
				_, _ = conn.Stream(ctx, "kv", verb, args)
			} else {
				go conn.Call(ctx, "kv", verb, args, &rpc.Empty{})
			}
		}
		<-ctx.Done()
	}
}

// grpcCalls never receives, so the streams' windows stay closed.
func grpcCalls(calls int, method string, request proto.Message) func(context.Context, *testNode) {
	return func(ctx context.Context, n *testNode) {
		conn := dialGRPC(n.etcd, grpc.WithStaticStreamWindowSize(64<<10))
		defer conn.Close()
		desc := &grpc.StreamDesc{ServerStreams: true, ClientStreams: method == "Watch/Watch"}
		for range calls {
			if stream, err := conn.NewStream(ctx, desc, "/etcdserverpb."+method); err == nil {
				_ = stream.SendMsg(request)
			}
		}
		<-ctx.Done()
	}
}

func dialGRPC(address string, opts ...grpc.DialOption) *grpc.ClientConn {
	conn, err := grpc.NewClient("passthrough:///"+address,
		append(opts, grpc.WithTransportCredentials(insecure.NewCredentials()))...)
	if err != nil {
		panic(err)
	}
	return conn
}

func jsonCall(path string, request proto.Message) func(context.Context, *testNode) {
	body := sync.OnceValue(func() []byte { body, _ := protojson.Marshal(request); return body })
	return func(ctx context.Context, n *testNode) { post(ctx, n.etcd, "/v3/"+path, body(), len(body())) }
}

// post sends body as the start of a request of length bytes, and reads nothing.
func post(ctx context.Context, address, path string, body []byte, length int) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n", path, length)
	_, _ = conn.Write(body)
	<-ctx.Done()
}

// testNode is a server process with a well-behaved client.
type testNode struct {
	pid                 int
	client, etcd, admin string
	conn                *grpc.ClientConn
	kv                  pb.KVClient
	token               string
}

func startNode(t *testing.T, binary, engine, heapLimit string) *testNode {
	dir := t.TempDir()
	n := &testNode{client: testproc.Address(t), etcd: testproc.Address(t), admin: testproc.Address(t)}
	server := exec.Command(binary, "server", "--dir", filepath.Join(dir, "data"), "--id", "n1", "--engine", engine,
		"--peers", "n1="+testproc.Address(t), "--client", n.client, "--etcd", n.etcd, "--admin", n.admin)
	server.Env = append(os.Environ(), "GOMEMLIMIT="+heapLimit)
	testproc.Start(t, server)
	n.pid, n.conn = server.Process.Pid, dialGRPC(n.etcd,
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(1<<30), grpc.WaitForReady(true)))
	t.Cleanup(func() { n.conn.Close() })
	n.kv = pb.NewKVClient(n.conn)
	return n
}

// fill stores 100 values of 1 MiB and 25,600 of 4 KiB.
func (n *testNode) fill(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	value := make([]byte, mib)
	_, _ = rand.Read(value)
	for i := range 100 {
		_, err := n.kv.Put(ctx, &pb.PutRequest{Key: fmt.Appendf(nil, "big/%03d", i), Value: value})
		require.NoError(t, err)
	}
	for i := range 200 {
		var txn pb.TxnRequest
		for j := range 128 {
			put := &pb.PutRequest{Key: fmt.Appendf(nil, "small/%05d", 128*i+j), Value: value[:4<<10]}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
		}
		_, err := n.kv.Txn(ctx, &txn)
		require.NoError(t, err)
	}
}

// peak returns the process's peak resident memory in bytes since the last call.
func (n *testNode) peak(t *testing.T) int {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.pid))
	require.NoError(t, err)
	found := regexp.MustCompile(`VmHWM:\s*(\d+) kB`).FindSubmatch(text)
	require.NotNil(t, found, "the server has ended")
	kib, err := strconv.Atoi(string(found[1]))
	require.NoError(t, err)
	if err := os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", n.pid), []byte("5"), 0); err != nil {
		t.Logf("the peak includes earlier loads: %v", err)
	}
	return kib << 10
}

// reserved returns the bytes of the budget that are in use.
func (n *testNode) reserved() (bytes float64) {
	request, _ := http.NewRequest(http.MethodGet, "http://"+n.admin+"/metrics", nil)
	if n.token != "" {
		request.Header.Set("Authorization", "Bearer "+n.token)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return -1
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	series := regexp.MustCompile(`(?m)^ledgerkv_memory_budget_used_bytes\S* (\S+)`)
	for _, found := range series.FindAllSubmatch(text, -1) {
		used, _ := strconv.ParseFloat(string(found[1]), 64)
		bytes += used
	}
	return bytes
}

// survives runs a load while the well-behaved client makes small and large requests at both ports.
func (n *testNode) survives(t *testing.T, l load) {
	ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(t.Context(), "token", n.token), time.Minute)
	defer cancel()
	native, err := rpc.Dial(ctx, n.client, rpc.ConnOptions{Token: n.token})
	require.NoError(t, err)
	defer native.Close()
	flooding, stop := context.WithCancel(t.Context())
	defer stop()
	var flood sync.WaitGroup
	for range l.conns {
		flood.Go(func() { l.run(flooding, n) })
	}
	var slowest [2]time.Duration
	for start := time.Now(); time.Since(start) < floodTime; time.Sleep(100 * time.Millisecond) {
		for i, key := range [][]byte{[]byte("own"), bigKey} {
			began := time.Now()
			_, err := n.kv.Put(ctx, &pb.PutRequest{Key: []byte("own"), Value: []byte("value")})
			require.NoError(t, err)
			var got rpc.GetResult
			require.NoError(t, native.Call(ctx, "kv", rpc.VerbGet, &rpc.GetArgs{Key: key}, &got))
			require.True(t, got.Found)
			slowest[i] = max(slowest[i], time.Since(began))
		}
	}
	stop()
	flood.Wait()
	require.Eventually(t, func() bool { used := n.reserved(); return used > 0 && used < 32<<10 },
		30*time.Second, 20*time.Millisecond, "only the request for the metrics holds memory")
	peak := n.peak(t)
	t.Logf("peak RSS %d MiB; slowest small request %v, slowest get of 1 MiB %v", peak/mib,
		slowest[0].Round(time.Millisecond), slowest[1].Round(time.Millisecond))
	require.Less(t, peak, memoryCap)
}
