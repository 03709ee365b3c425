package conformance_test

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/secure"
)

func TestHandlesHaveEmbeddedRightsWithASecret(t *testing.T) {
	identity, err := secure.Load(secure.Options{Secret: "Zk3vQ8pLr1XwT7uYb2NcH5dJm9AeG4sKo6fVi0RxWqE="})
	require.NoError(t, err)
	testEmbeddedRights(t, identity, func(name string) *secure.Identity {
		own, err := identity.ForNode(name)
		require.NoError(t, err)
		return own
	})
}

func TestHandlesHaveEmbeddedRightsWithCertificates(t *testing.T) {
	authority, root, err := secure.NewAuthority("ledgerkv", 48*time.Hour)
	require.NoError(t, err)
	file := func(data []byte) string {
		name := filepath.Join(t.TempDir(), "pem")
		require.NoError(t, os.WriteFile(name, data, 0o600))
		return name
	}
	load := func(pair secure.Pair, err error) *secure.Identity {
		require.NoError(t, err)
		identity, err := secure.Load(secure.Options{Cert: file(pair.Cert), Key: file(pair.Key), CA: file(root.Cert)})
		require.NoError(t, err)
		return identity
	}
	testEmbeddedRights(t, load(authority.Client("n2", time.Hour)), func(name string) *secure.Identity {
		return load(authority.Node(name, []string{"127.0.0.1"}, time.Hour))
	})
}

// openSecurePair starts the nodes n1 and n2.
func openSecurePair(
	t *testing.T, ofNode func(name string) *secure.Identity, configure ...func(*kv.HostOptions),
) []*kv.Host {
	ctx := within(t, time.Minute)
	base := testproc.Ports(t, 2)
	peers := []node.Peer{
		{ID: "n1", Address: fmt.Sprint("127.0.0.1:", base)}, {ID: "n2", Address: fmt.Sprint("127.0.0.1:", base+1)},
	}
	var hosts []*kv.Host
	for _, p := range peers {
		opts := kv.HostOptions{
			Node: node.Options{
				Dir: t.TempDir(), ID: p.ID, Peers: peers, TLS: ofNode(string(p.ID)), Logger: slog.New(slog.DiscardHandler),
			},
			Groups:    []kv.GroupOptions{kv.StoreGroup(1, "kv")},
			Frontends: []kv.Frontend{server.Frontend(server.PortOptions{Client: "127.0.0.1:0"})},
		}
		for _, change := range configure {
			change(&opts)
		}
		h, err := kv.OpenHost(ctx, opts)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, h.Stop()) })
		hosts = append(hosts, h)
	}
	return hosts
}

// removeSecond removes n2, and waits until n1's catalog says so.
func removeSecond(t *testing.T, hosts []*kv.Host) {
	removal := []kv.MemberChange{{Kind: kv.RemoveMember, ID: "n2"}}
	require.NoError(t, hosts[0].ChangeMembers(within(t, time.Minute), removal))
	require.Eventually(t, func() bool { return len(hosts[0].Node().Cluster().Nodes) == 1 }, time.Minute, time.Millisecond)
}

// peerDrops is a log that notes when its node drops a peer.
type peerDrops struct{ seen atomic.Bool }

func (l *peerDrops) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("a node is no longer a peer")) {
		l.seen.Store(true)
	}
	return len(line), nil
}

func TestHandlesOfARemovedNodeConnectWithASecret(t *testing.T) {
	ctx := within(t, time.Minute)
	var drops peerDrops
	identity, err := secure.Load(secure.Options{Secret: "Zk3vQ8pLr1XwT7uYb2NcH5dJm9AeG4sKo6fVi0RxWqE="})
	require.NoError(t, err)
	hosts := openSecurePair(t, func(name string) *secure.Identity {
		own, err := identity.ForNode(name)
		require.NoError(t, err)
		return own
	}, func(opts *kv.HostOptions) {
		if opts.Node.ID == "n2" {
			opts.Node.Logger = slog.New(slog.NewTextHandler(&drops, nil))
		}
	})
	_, err = hosts[1].CreateGroup(ctx, kv.NewGroup{Name: tenant, Nodes: []string{"n1"}})
	require.NoError(t, err)
	require.NoError(t, increment(ctx, hosts[1].Store("kv")))
	require.NoError(t, increment(ctx, hosts[1].DB("kv")))
	removeSecond(t, hosts)
	// A poll of Peers could miss the drop, because n1 becomes a peer again if it calls a moment later.
	require.Eventually(t, drops.seen.Load, 15*time.Second, time.Millisecond)
	require.NoError(t, increment(ctx, hosts[1].DB(tenant)))
}

func testEmbeddedRights(t *testing.T, user *secure.Identity, ofNode func(name string) *secure.Identity) {
	ctx := within(t, time.Minute)
	hosts := openSecurePair(t, ofNode)
	_, err := hosts[0].Store("kv").ChangeAccess(ctx, 0,
		access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}))
	require.NoError(t, err)
	_, err = hosts[0].CreateGroup(ctx, kv.NewGroup{Name: tenant, Nodes: []string{"n1"}})
	require.NoError(t, err)

	db := hosts[1].DB(tenant)
	watch := db.Watch(ctx, kv.WatchOptions{})
	require.NoError(t, increment(ctx, db))
	for batch, err := range watch {
		require.Len(t, batch.Events, 1, err)
		break
	}
	require.ErrorIs(t, increment(ctx, hosts[1].DB("unknown")), kv.ErrNoGroup)

	address := hosts[0].Addr("client")
	for _, identity := range []*secure.Identity{user, ofNode("n2")} {
		remote, err := client.Open(client.Options{Endpoints: []string{address}, TLS: identity})
		require.NoError(t, err)
		require.ErrorIs(t, increment(ctx, remote.DB(tenant)), client.ErrDenied)
		require.NoError(t, remote.Close())
	}
	get := &rpc.GetArgs{Key: []byte("count")}
	expect := func(code rpc.Code, opts rpc.ConnOptions, verb rpc.Verb, args rpc.Message) {
		t.Helper()
		conn, err := rpc.Dial(ctx, address, opts)
		require.NoError(t, err)
		defer conn.Close()
		var answer *rpc.Error
		require.ErrorAs(t, conn.Call(ctx, tenant, verb, args, &rpc.Empty{}), &answer)
		require.Equal(t, code, answer.Code)
	}
	expect(rpc.CodeDenied, rpc.ConnOptions{Node: "n2", Dial: user.Dial}, rpc.VerbGet, get)
	expect(rpc.CodeDenied, rpc.ConnOptions{Node: "n2", Dial: ofNode("n9").Dial}, rpc.VerbGet, get)
	expect(rpc.CodeUnavailable, rpc.ConnOptions{Node: "n9", Dial: ofNode("n9").Dial}, rpc.VerbGet, get)
	expect(rpc.CodeDenied, rpc.ConnOptions{Node: "n2", Dial: ofNode("n2").Dial, Token: "token"}, rpc.VerbGet, get)
	expect(rpc.CodeDenied, rpc.ConnOptions{Node: "n2", Dial: ofNode("n2").Dial}, rpc.VerbCompact,
		&rpc.CompactArgs{Revision: 1})

	watching, cancel := context.WithCancel(ctx)
	defer cancel()
	next, stop := iter.Pull2(db.Watch(watching, kv.WatchOptions{Revision: 1}))
	defer stop()
	_, err, _ = next()
	require.NoError(t, err)
	pages := make(chan kv.StreamPage, 1)
	go func() {
		page, _ := db.ReadStream(watching, "jobs", kv.StreamReadOptions{Wait: time.Minute})
		pages <- page
	}()
	newest, err := hosts[0].Store(tenant).Range(ctx, kv.RangeOptions{Limit: 1})
	require.NoError(t, err)
	gets := make(chan error, 1)
	go func() {
		_, err := db.GetWith(watching, []byte("count"), kv.GetOptions{Level: kv.AtLeastRevision(newest.Revision + 1)})
		gets <- err
	}()
	removeSecond(t, hosts)
	require.NoError(t, increment(ctx, hosts[0].Store(tenant)))
	_, err = hosts[0].Store(tenant).Stream("jobs").Append(ctx, nil)
	require.NoError(t, err)
	time.AfterFunc(time.Second, cancel)
	_, err, _ = next()
	require.Error(t, err, "a removed node has received a change")
	require.Empty(t, (<-pages).Messages, "a removed node has received a message")
	require.Error(t, <-gets, "a removed node has read a later write")
}
