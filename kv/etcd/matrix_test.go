package etcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// request is one way to ask for an operation, at one port.
type request struct {
	port string
	verb rpc.Verb // at the client port
	send func(*connections) error
}

func native(group string, verb rpc.Verb, args rpc.Message) request {
	return request{"client " + verb.String(), verb, func(c *connections) error { return c.call(group, verb, args) }}
}

func inSession(id uint64, r request) request {
	return request{r.port, r.verb, func(c *connections) error {
		inner := *c
		inner.ctx = session.With(c.ctx, session.Write{ID: id, Sequence: 1, Acknowledged: 1})
		return r.send(&inner)
	}}
}

// viaEtcd calls a method of the etcd port, streaming or not, and reads the first response.
func viaEtcd(method string, args any) request {
	return request{port: "etcd " + method, send: func(c *connections) error {
		ctx, cancel := context.WithCancel(c.ctx)
		defer cancel()
		path := method
		if !strings.Contains(method, ".") {
			path = "etcdserverpb." + method
		}
		stream, err := c.grpc.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, "/"+path)
		require.NoError(c.t, err)
		require.NoError(c.t, errors.Join(stream.SendMsg(args), stream.CloseSend()))
		if method != "Watch/Watch" {
			return stream.RecvMsg(new(emptypb.Empty))
		}
		var response pb.WatchResponse
		if err = stream.RecvMsg(&response); response.Canceled {
			err = errors.New(response.CancelReason)
		}
		return err
	}}
}

func adminPage(path string) request {
	return request{port: "admin " + path, send: func(c *connections) error { _, err := c.page(path); return err }}
}

// row is an operation, the users that may perform it, and all ways to request it.
type row struct {
	op       service.Op
	allowed  []string
	requests []request
}

var (
	admins    = []string{"root"}
	operators = []string{"root", "operator"}
	alices    = []string{"root", "alice", "alice's token"}
	writers   = append([]string{"writer"}, alices...)
	readers   = append([]string{"reader"}, writers...)
	leasers   = append([]string{"bob"}, writers...)
	users     = append([]string{"no role", "reader", "operator"}, leasers...)
)

var key, prefix, prefixEnd = []byte("a/key"), []byte("a/"), []byte("a0")

func etcdTxn(ops ...*pb.RequestOp) *pb.TxnRequest { // nested, and in the branch that is not taken
	inner := &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{Success: ops}}
	return &pb.TxnRequest{Failure: []*pb.RequestOp{{Request: inner}}}
}

func nativeTxn(ops ...model.Op) request {
	return native("kv", rpc.VerbTxn, &rpc.TxnArgs{Txn: model.Txn{Failure: []model.Op{model.Nested(model.Do(ops...))}}})
}

func etcdPut(key []byte, lease uint64) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Lease: int64(lease)}}}
}

func keyRows() []row {
	all := kv.RangeOptions{From: prefix, To: prefixEnd}
	etcdRange := &pb.RangeRequest{Key: prefix, RangeEnd: prefixEnd}
	watch := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: prefix, RangeEnd: prefixEnd}}
	return []row{
		{service.OpGet, readers, []request{
			native("kv", rpc.VerbGet, &rpc.GetArgs{Key: key}), viaEtcd("KV/Range", &pb.RangeRequest{Key: key})}},
		{service.OpRange, readers, []request{native("kv", rpc.VerbRange, &rpc.RangeArgs{RangeOptions: all}),
			viaEtcd("KV/Range", etcdRange), viaEtcd("KV/RangeStream", etcdRange)}},
		{service.OpRange, []string{"root", "writer"}, []request{native("kv", rpc.VerbRange, &rpc.RangeArgs{}),
			viaEtcd("KV/Range", &pb.RangeRequest{Key: prefix, RangeEnd: []byte{0}})}},
		{service.OpWatch, readers, []request{
			native("kv", rpc.VerbWatch, &rpc.WatchArgs{From: prefix, To: prefixEnd, Revision: 1}),
			viaEtcd("Watch/Watch", &pb.WatchRequest{RequestUnion: watch})}},
		{service.OpPut, writers, []request{
			native("kv", rpc.VerbPut, &rpc.PutArgs{Key: key}), viaEtcd("KV/Put", &pb.PutRequest{Key: key}),
			viaEtcd("KV/Put", &pb.PutRequest{Key: key, PrevKv: true})}},
		{service.OpDelete, writers, []request{native("kv", rpc.VerbDelete, &rpc.DeleteArgs{Key: key}),
			viaEtcd("KV/DeleteRange", &pb.DeleteRangeRequest{Key: key}), viaEtcd(lockService+"/Unlock", &unlockRequest{Key: key})}},
		{service.OpDeleteRange, writers, []request{native("kv", rpc.VerbDelete, &rpc.DeleteArgs{Range: &all}),
			viaEtcd("KV/DeleteRange", &pb.DeleteRangeRequest{Key: prefix, RangeEnd: prefixEnd, PrevKv: true})}},
		{service.OpSwap, writers, []request{native("kv", rpc.VerbSwap, &rpc.SwapArgs{Key: key})}},
		{service.OpTxn, writers, []request{nativeTxn(model.Put(key, nil)), viaEtcd("KV/Txn", etcdTxn(etcdPut(key, 0)))}},
		{service.OpTxn, readers, []request{nativeTxn(model.Range(all)),
			viaEtcd("KV/Txn", etcdTxn(&pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: etcdRange}})),
			native("kv", rpc.VerbTxn, &rpc.TxnArgs{Txn: model.If(model.ModRevision(key).Equals(0))}),
			viaEtcd("KV/Txn", &pb.TxnRequest{Compare: []*pb.Compare{createdAt(key, 0)}})}},
	}
}

// streamRows are about the stream a/stream, which must exist.
func streamRows() []row {
	const name = "a/stream"
	return []row{
		{service.OpTxn, writers, []request{nativeTxn(model.DeleteStream(name)),
			nativeTxn(model.SetRetention(name, model.Retention{})),
			native("kv", rpc.VerbTxn, &rpc.TxnArgs{Txn: model.Do(model.Append(name, nil))})}},
		{service.OpTxn, []string{"root", "writer"}, []request{ // A message's key grants nothing.
			nativeTxn(model.AppendMessage("c/stream", model.Message{Key: key}))}},
		{service.OpTxn, admins, []request{nativeTxn(model.SetDefaultRetention(model.Retention{}))}},
		{service.OpTxn, readers, []request{
			native("kv", rpc.VerbTxn, &rpc.TxnArgs{Txn: model.If(model.NextOffset(name).Equals(0))}),
			native("kv", rpc.VerbTxn, &rpc.TxnArgs{Txn: model.If(model.StreamGeneration(name).Equals(0))})}},
		{service.OpReadStream, readers, []request{native("kv", rpc.VerbReadStream, &rpc.ReadStreamArgs{Stream: name})}},
		{service.OpWaitStreams, readers, []request{native("kv", rpc.VerbWaitStreams, &rpc.WaitStreamsArgs{
			StreamWaitOptions: model.StreamWaitOptions{Cursors: []model.StreamCursor{{Stream: name}}}})}},
		{service.OpReportJobs, []string{"root", "writer"}, []request{
			native("kv", rpc.VerbReportJobs, &rpc.ReportJobsArgs{Stream: name, Consumer: "c"})}},
		{service.OpListStreams, readers, []request{
			native("kv", rpc.VerbStreams, &rpc.StreamsArgs{StreamListOptions: model.StreamListOptions{Prefix: "a/"}})}},
		{service.OpListStreams, []string{"root", "writer"}, []request{
			native("kv", rpc.VerbStreams, &rpc.StreamsArgs{})}},
	}
}

// leaseRows are about a lease of alice's with a key, and a new lease. own is a key that the caller
// may write, if it may write any.
func leaseRows(lease, unused uint64, own []byte) []row {
	id := int64(lease)
	return []row{
		{service.OpGrant, leasers, []request{native("kv", rpc.VerbGrant, &rpc.GrantArgs{Lease: unused, TTL: time.Hour}),
			viaEtcd("Lease/LeaseGrant", &pb.LeaseGrantRequest{TTL: 3600})}},
		{service.OpRenew, writers, []request{
			native("kv", rpc.VerbRenew, &rpc.RenewArgs{Leases: []rpc.LeaseID{{ID: unused}, {ID: lease}}}),
			viaEtcd("Lease/LeaseKeepAlive", &pb.LeaseKeepAliveRequest{ID: id})}},
		{service.OpRevoke, writers, []request{native("kv", rpc.VerbRevoke, &rpc.RevokeArgs{Lease: lease}),
			viaEtcd("Lease/LeaseRevoke", &pb.LeaseRevokeRequest{ID: id})}},
		{service.OpInspectLease, writers, []request{native("kv", rpc.VerbLeases, &rpc.LeasesArgs{Lease: lease}),
			viaEtcd("Lease/LeaseTimeToLive", &pb.LeaseTimeToLiveRequest{ID: id}),
			viaEtcd("Lease/LeaseTimeToLive", &pb.LeaseTimeToLiveRequest{ID: id, Keys: true})}},
		{service.OpListLeases, leasers, []request{native("kv", rpc.VerbLeases, &rpc.LeasesArgs{}),
			viaEtcd("Lease/LeaseLeases", &pb.LeaseLeasesRequest{})}},
		{service.OpPut, writers, []request{native("kv", rpc.VerbPut, &rpc.PutArgs{Key: own, Lease: lease}),
			viaEtcd("KV/Put", &pb.PutRequest{Key: own, Lease: id}),
			inSession(lease, native("kv", rpc.VerbPut, &rpc.PutArgs{Key: own}))}},
		{service.OpTxn, writers, []request{nativeTxn(model.PutWith(own, nil, kv.PutOptions{Lease: kv.LeaseID(lease)})),
			viaEtcd("KV/Txn", etcdTxn(etcdPut(own, lease))),
			viaEtcd(lockService+"/Lock", &lockRequest{Name: own, Lease: id}),
			viaEtcd(electionService+"/Campaign", &campaignRequest{Name: own, Lease: id})}},
	}
}

func otherRows(unique uint64) []row {
	members := &rpc.ChangeArgs{Changes: []rpc.MemberChange{{Kind: uint8(raft.RemoveMember), ID: "n1"}}}
	role := access.SetRole(access.Role{Name: "new"})
	change := &rpc.ChangeAccessArgs{Changes: []rpc.AccessRecord{{Kind: uint8(role.Kind), Name: []byte(role.Name),
		Record: role.Record}}}
	everybody := append([]string{"anonymous", "unknown token", "expired token", "stranger", "node"}, users...)
	return []row{
		{service.OpLogin, everybody, []request{viaEtcd("Auth/AuthStatus", &pb.AuthStatusRequest{})}},
		{service.OpStatus, append([]string{"node"}, users...), []request{native("", rpc.VerbStatus, &rpc.Empty{}),
			viaEtcd("Maintenance/Status", &pb.StatusRequest{})}},
		{service.OpStatus, users, []request{adminPage("/status")}}, // Nodes ask each other at the client port.
		{service.OpMembers, append([]string{"node"}, users...), []request{native("", rpc.VerbMembers, &rpc.MembersArgs{}),
			viaEtcd("Cluster/MemberList", &pb.MemberListRequest{})}},
		{service.OpMembers, append([]string{"node", "reader", "operator"}, leasers...), // It needs a right on the group.
			[]request{native("kv", rpc.VerbMembers, &rpc.MembersArgs{})}},
		{service.OpAppend, alices, []request{native("log", rpc.VerbAppend, &rpc.AppendArgs{})}},
		{service.OpAppendBatch, alices, []request{native("log", rpc.VerbAppendBatch, &rpc.AppendBatchArgs{})}},
		{service.OpLogGet, []string{"root", "reader"}, []request{native("log", rpc.VerbLogGet, &rpc.LogGetArgs{Index: 1})}},
		{service.OpLogFollow, []string{"root", "reader"}, []request{native("log", rpc.VerbLogFollow, &rpc.LogFollowArgs{From: 1})}},
		{service.OpLogGet, admins, []request{native("kv", rpc.VerbLogGet, &rpc.LogGetArgs{Index: 1})}},
		{service.OpLogFollow, admins, []request{native("kv", rpc.VerbLogFollow, &rpc.LogFollowArgs{From: 1})}},
		{service.OpTrim, admins, []request{native("log", rpc.VerbTrim, &rpc.TrimArgs{First: 1})}},
		{service.OpTransfer, operators, []request{native("kv", rpc.VerbTransfer, &rpc.TransferArgs{To: "n9"}),
			viaEtcd("Maintenance/MoveLeader", &pb.MoveLeaderRequest{TargetID: idOf("n9")})}},
		{service.OpCheckMembers, operators, []request{native("kv", rpc.VerbCheckChange, members)}},
		{service.OpChangeMembers, operators, []request{native("kv", rpc.VerbChange, members)}},
		{service.OpCluster, admins, []request{native("", rpc.VerbCluster, &rpc.Empty{})}},
		{service.OpCreateGroup, admins, []request{native("", rpc.VerbCreateGroup, &rpc.NewGroup{Name: "kv"})}},
		{service.OpDropGroup, admins, []request{native("", rpc.VerbDropGroup, &rpc.DropGroupArgs{Name: "kv"})}},
		{service.OpRecoverGroup, admins, []request{native("", rpc.VerbRecoverGroup, &rpc.RecoverGroupArgs{Name: "kv"})}},
		{service.OpRestoreGroup, admins, []request{native("", rpc.VerbRestoreGroup, &rpc.RestoreGroupArgs{Name: "kv"})}},
		{service.OpReplaceGroup, admins, []request{
			native("", rpc.VerbReplaceGroup, &rpc.RestoreGroupArgs{Name: "kv", Replace: true})}},
		{service.OpCopyGroup, admins, []request{
			native("", rpc.VerbCopyGroup, &rpc.RestoreGroupArgs{Name: "kv", From: "acme"})}},
		{service.OpCheckRestore, admins, []request{
			native("", rpc.VerbCheckRestore, &rpc.RestoreGroupArgs{Name: "kv", DryRun: true})}},
		{service.OpChangeCluster, operators, []request{native("", rpc.VerbChangeCluster, members)}},
		{service.OpCompact, admins, []request{native("kv", rpc.VerbCompact, &rpc.CompactArgs{Revision: 1 << 40}),
			viaEtcd("KV/Compact", &pb.CompactionRequest{Revision: 1 << 40})}},
		{service.OpRaiseRevision, admins, []request{
			native("kv", rpc.VerbRaiseRevision, &rpc.RaiseRevisionArgs{Minimum: 1 << 60})}},
		{service.OpHash, admins, []request{native("kv", rpc.VerbHash, &rpc.HashArgs{}),
			viaEtcd("Maintenance/HashKV", &pb.HashKVRequest{})}},
		{service.OpBackup, admins, []request{viaEtcd("Maintenance/Snapshot", &pb.SnapshotRequest{})}},
		{service.OpExport, admins, []request{native("", rpc.VerbExport, &rpc.ExportArgs{}),
			native("log", rpc.VerbExport, &rpc.ExportArgs{Kind: rpc.ExportRecords})}},
		{service.OpUsage, readers, []request{native("kv", rpc.VerbUsage,
			&rpc.UsageArgs{Prefix: []byte("a/"), Delimiter: []byte("/"), Depth: 1, Limit: 1})}},
		{service.OpBusiest, admins, []request{native("kv", rpc.VerbBusiest, &rpc.BusiestArgs{Duration: time.Millisecond})}},
		{service.OpLocks, append([]string{"bob"}, readers...), []request{native("kv", rpc.VerbLocks, &rpc.LocksArgs{})}},
		{service.OpHolders, append([]string{"node"}, readers...), []request{
			native("kv", rpc.VerbHolders, &rpc.HoldersArgs{Keys: []rpc.LeaseKey{{Key: []byte("a/1")}}})}},
		{service.OpDrain, operators, []request{native("", rpc.VerbDrain, &rpc.DrainArgs{})}},
		{service.OpRevisionAt, admins, []request{native("kv", rpc.VerbRevisionAt, &rpc.RevisionAtArgs{})}},
		{service.OpRaiseFormat, admins, []request{native("kv", rpc.VerbFormat, &rpc.FormatArgs{To: 1})}},
		{service.OpAccess, admins, []request{native("kv", rpc.VerbAccess, &rpc.AccessArgs{}),
			viaEtcd("Auth/UserList", &pb.AuthUserListRequest{})}},
		{service.OpChangeAccess, admins, []request{native("kv", rpc.VerbChangeAccess, change),
			viaEtcd("Auth/RoleAdd", &pb.AuthRoleAddRequest{Name: fmt.Sprint("role", unique)})}},
	}
}

// rejected are the operations whose requests above are invalid, so that they leave the node as it is.
var rejected = []service.Op{service.OpAppendBatch, service.OpTransfer, service.OpCheckMembers,
	service.OpChangeMembers, service.OpCompact, service.OpRaiseRevision, service.OpRaiseFormat,
	service.OpCreateGroup, service.OpDropGroup, service.OpChangeCluster, service.OpRecoverGroup,
	service.OpRestoreGroup, service.OpReplaceGroup, service.OpCopyGroup, service.OpCheckRestore}

func TestEveryPortHasTheSameVerdict(t *testing.T) {
	t.Parallel()
	p := openPorts(t, io.Discard)
	alice := p.as("alice")
	alice.grant("a/first") // so that watches have an event
	for name := range callers {
		c := p.as(name)
		for _, row := range append(keyRows(), otherRows(alice.grant())...) {
			for _, r := range row.requests {
				requireVerdict(t, name, row, r, r.send(c))
			}
		}
		for i, row := range leaseRows(0, 0, nil) {
			for j := range row.requests {
				lease := alice.grant("a/leased")
				own := fmt.Appendf(nil, "%s/%d", cmp.Or(map[string]string{"bob": "b"}[name], "a"), lease)
				r := leaseRows(lease, lease+1<<32, own)[i].requests[j]
				requireVerdict(t, name, row, r, r.send(c))
			}
		}
	}
}

// Streams have the rights of the keys of the same name.
func TestRightsOnStreams(t *testing.T) {
	t.Parallel()
	p := openPorts(t, io.Discard)
	_, err := p.store.Stream("a/stream").Append(t.Context(), nil)
	require.NoError(t, err)
	for name := range callers {
		c := p.as(name)
		for _, row := range streamRows() {
			for _, r := range row.requests {
				requireVerdict(t, name, row, r, r.send(c))
			}
		}
	}
}

func requireVerdict(t *testing.T, caller string, row row, r request, err error) {
	t.Helper()
	allowed := slices.Contains(row.allowed, caller)
	require.Equal(t, !allowed, denied(err), "%s asks for %v at the port %s: %v", caller, row.op, r.port, err)
	if allowed && !slices.Contains(rejected, row.op) {
		require.NoError(t, err, "%s asks for %v at the port %s", caller, row.op, r.port)
	}
}

func TestTheMatrixHasEveryOperationAndVerb(t *testing.T) {
	var ops []service.Op
	var verbs []rpc.Verb
	for _, row := range slices.Concat(keyRows(), streamRows(), leaseRows(0, 0, nil), otherRows(0)) {
		ops = append(ops, row.op)
		for _, r := range row.requests {
			verbs = append(verbs, r.verb)
		}
	}
	for op := service.OpUnknown + 1; op < service.Ops; op++ {
		require.Contains(t, ops, op, "operation %d (%v) has no row", op, op)
	}
	for verb := rpc.Verb(1); int(verb) < rpc.Verbs; verb++ {
		require.Contains(t, verbs, verb, "no row has the verb %v", verb)
	}
}

// A method that bypasses the service would answer, or fail with another error.
func TestEveryEtcdMethodAsksWhoCalls(t *testing.T) {
	t.Parallel()
	p := openPorts(t, io.Discard)
	anonymous := p.as("anonymous")
	exempt := strings.Fields(`AuthStatus Authenticate AuthEnable Check List Watch
		MemberAdd MemberRemove MemberUpdate MemberPromote Hash Downgrade Proclaim Resign`) // open, or refused to all
	for name, info := range p.etcd.grpc.GetServiceInfo() {
		for _, method := range info.Methods {
			if !slices.Contains(exempt, method.Name) {
				err := viaEtcd(name+"/"+method.Name, new(emptypb.Empty)).send(anonymous)
				invalid := name == "etcdserverpb.Auth" && status.Code(err) == codes.InvalidArgument
				assert.True(t, denied(err) || invalid, "%s/%s: %v", name, method.Name, err)
			}
		}
	}
}
