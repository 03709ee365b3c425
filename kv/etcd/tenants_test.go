package etcd

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

// listed returns the leases that a caller sees, which must be the same at both ports.
func (c *connections) listed() (ids []uint64) {
	var native rpc.LeasesResult
	require.NoError(c.t, c.native.Call(c.ctx, "kv", rpc.VerbLeases, &rpc.LeasesArgs{}, &native))
	etcds, err := pb.NewLeaseClient(c.grpc).LeaseLeases(c.ctx, &pb.LeaseLeasesRequest{})
	require.NoError(c.t, err)
	require.Len(c.t, etcds.Leases, len(native.Leases))
	for i, l := range native.Leases {
		require.EqualValues(c.t, l.ID, etcds.Leases[i].ID)
		ids = append(ids, l.ID)
	}
	return ids
}

// grantWithoutOwner grants a lease as the embedding program does, and as users did below entry format 5.
func (p *ports) grantWithoutOwner(keys ...string) uint64 {
	p.lastLease++
	id := kv.LeaseID(p.lastLease)
	require.NoError(p.t, p.store.GrantID(p.t.Context(), id, time.Hour))
	for _, key := range keys {
		_, err := p.store.PutWith(p.t.Context(), []byte(key), nil, kv.PutOptions{Lease: id})
		require.NoError(p.t, err)
	}
	return p.lastLease
}

func TestATenantListsOnlyItsOwnLeases(t *testing.T) {
	t.Parallel()
	p := openPorts(t, io.Discard)
	alice, bob := p.as("alice"), p.as("bob")
	old, oldEmpty := p.grantWithoutOwner("a/old"), p.grantWithoutOwner()
	owned, bobs := alice.grant(), bob.grant("b/key")
	require.Equal(t, []uint64{old, owned}, alice.listed())
	require.Equal(t, []uint64{bobs}, bob.listed())
	require.Equal(t, []uint64{old, oldEmpty, owned, bobs}, p.as("root").listed())
}

func TestATenantCannotTakeOverAnEmptyLease(t *testing.T) {
	t.Parallel()
	p := openPorts(t, io.Discard)
	alice, bob := p.as("alice"), p.as("bob")
	lease := alice.grant()
	require.True(t, denied(bob.call("kv", rpc.VerbPut, &rpc.PutArgs{Key: []byte("b/key"), Lease: lease})))
	require.True(t, denied(bob.call("kv", rpc.VerbRevoke, &rpc.RevokeArgs{Lease: lease})))
	require.NoError(t, alice.call("kv", rpc.VerbRevoke, &rpc.RevokeArgs{Lease: lease}))
}

func TestATenantKeepsTheLeaseOfItsKey(t *testing.T) {
	t.Parallel()
	p := openPorts(t, io.Discard)
	alice := p.as("alice")
	roots, own := p.as("root").grant("a/key"), alice.grant()
	keep := &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, IgnoreLease: true}}
	txn := &pb.TxnRequest{Success: []*pb.RequestOp{{Request: keep}, etcdPut([]byte("a/other"), own)}}
	ctx, cancel := context.WithTimeout(alice.ctx, time.Minute)
	defer cancel()
	_, err := pb.NewKVClient(alice.grpc).Txn(ctx, txn)
	require.NoError(t, err)
	item, err := p.store.Get(ctx, key)
	require.NoError(t, err)
	require.EqualValues(t, roots, item.Lease)
}

// Each change comes after the service has allowed alice's request, and before its entry.
func TestALeaseThatChangesAfterTheCheckIsDecidedAgain(t *testing.T) {
	t.Parallel()
	p := openPorts(t, io.Discard)
	alice, bob, bobsKey := p.as("alice"), p.as("bob"), []byte("b/key")
	ownerless := p.grantWithoutOwner()
	attach := func(c *connections) func(uint64) {
		return func(id uint64) { require.NoError(t, c.call("kv", rpc.VerbPut, &rpc.PutArgs{Key: bobsKey, Lease: id})) }
	}
	regrant := func(id uint64) {
		require.NoError(t, p.store.Revoke(t.Context(), kv.LeaseID(id)))
		require.NoError(t, bob.call("kv", rpc.VerbGrant, &rpc.GrantArgs{Lease: id, TTL: time.Hour}))
		attach(bob)(id)
	}
	for i, c := range []struct {
		op     service.Op
		lease  uint64
		change func(uint64)
	}{
		{service.OpRevoke, ownerless, attach(bob)},
		{service.OpRevoke, alice.grant(), attach(p.as("root"))},
		{service.OpRevoke, alice.grant(), regrant},
		{service.OpRenew, alice.grant(), regrant},
		{service.OpPut, alice.grant(), regrant},
		{service.OpTxn, alice.grant(), regrant},
		{service.OpDelete, alice.grant(), regrant},
	} {
		id, calls := kv.LeaseID(c.lease), 0
		r := service.Request{Op: c.op, Group: "kv", Key: key, Lease: id}
		r.Who.Name = "alice"
		txn := kv.If().Then(kv.PutWith(key, nil, kv.PutOptions{Lease: id}))
		if c.op == service.OpTxn {
			r.Txn = (*service.StoreTxn)(&txn)
		} else if c.op == service.OpDelete {
			r.Session.ID, r.Session.Sequence, r.Session.Acknowledged = c.lease, 1, 1
		}
		_, err := service.Do(t.Context(), p.etcd.svc, &r, func(ctx context.Context, g service.Group) (any, error) {
			if calls++; calls > 1 {
				return nil, fmt.Errorf("allowed again")
			}
			switch c.change(c.lease); c.op {
			case service.OpRevoke:
				return nil, g.Store.Revoke(ctx, id)
			case service.OpRenew:
				return nil, g.Store.KeepAlive(ctx, id)
			case service.OpPut:
				return g.Store.PutWith(ctx, key, nil, kv.PutOptions{Lease: id})
			case service.OpTxn:
				return g.Store.Txn(ctx, txn)
			}
			return g.Store.Delete(ctx, key)
		})
		require.True(t, denied(err), "case %d: %v", i, err)
		lease, err := p.store.LeaseStatus(t.Context(), id)
		require.NoError(t, err, "case %d", i)
		require.Equal(t, [][]byte{bobsKey}, lease.Keys, "case %d", i)
	}
}

func TestRefusalsAreCountedByPortAndLoggedAtABoundedRate(t *testing.T) {
	t.Parallel()
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	t.Cleanup(func() { log.Close() })
	p := openPorts(t, log)
	bob := p.as("bob")
	for i := range 30 {
		key := fmt.Append(nil, "a", i, "/key") // The log shows only the prefix, and no line twice.
		require.True(t, denied(viaEtcd("KV/Put", &pb.PutRequest{Key: key}).send(bob)))
		require.True(t, denied(bob.call("kv", rpc.VerbPut, &rpc.PutArgs{Key: key})))
	}
	require.Error(t, viaEtcd("KV/Put", &pb.PutRequest{}).send(bob))
	require.NoError(t, viaEtcd("KV/Put", &pb.PutRequest{Key: []byte("b/key")}).send(bob))
	metrics, err := p.as("root").page("/metrics")
	require.NoError(t, err)
	counted := regexp.MustCompile(`(?m)^ledgerkv_port_requests_total\{.*"put".*$`).FindAllString(metrics, -1)
	require.ElementsMatch(t, []string{
		`ledgerkv_port_requests_total{port="client",verb="put",code="denied"} 30`,
		`ledgerkv_port_requests_total{port="etcd",verb="put",code="denied"} 30`,
		`ledgerkv_port_requests_total{port="etcd",verb="put",code="bad request"} 1`,
		`ledgerkv_port_requests_total{port="etcd",verb="put",code="ok"} 1`,
	}, counted)
	p.stop()
	text, err := os.ReadFile(log.Name())
	require.NoError(t, err)
	require.Equal(t, 10, strings.Count(string(text), service.Denied))
}

func TestADenialDoesNotRepeatALongKey(t *testing.T) {
	t.Parallel()
	bob := openPorts(t, io.Discard).as("bob")
	err := bob.call("kv", rpc.VerbPut, &rpc.PutArgs{Key: make([]byte, 1<<20)})
	require.True(t, denied(err))
	require.ErrorContains(t, err, "in the group kv")
	require.Less(t, len(err.Error()), 2<<10)
}

func TestThePortServesAStoreThatItsServerNamesDifferently(t *testing.T) {
	t.Parallel()
	store := openStore(t, kv.BTree)
	users, err := server.New(server.Options{Node: store.Host().Node(),
		Groups: []server.Group{{ID: 1, Name: "metadata", Group: store.Group(), Store: store, Engine: "btree"}}})
	require.NoError(t, err)
	defer users.Close()
	s, err := New(Options{Store: store, Server: users})
	require.NoError(t, err)
	defer s.Close()
	_, err = (&keys{Server: s}).Put(t.Context(), &pb.PutRequest{Key: key})
	require.NoError(t, err)
	_, err = store.Get(t.Context(), key)
	require.NoError(t, err)
}
