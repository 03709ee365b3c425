package clients

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/etcd"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

// withUsers is open with a server that knows what users may do.
func withUsers(t *testing.T) (*kv.Store, string) {
	var users *server.Server
	store := openStore(t, kv.Options{Frontends: []kv.Frontend{server.Frontend(server.PortOptions{
		Client: "127.0.0.1:0", Serving: func(s *server.Server) { users = s },
	})}})
	return store, listen(t, etcd.Options{Store: store, Server: users})
}

// TestUsers: a token is a password, rights are those of the user's roles, and a watch ends with
// them.
func TestUsers(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	store, address := withUsers(t)
	open := dial(t, address)
	_, err := open.Put(ctx, "a1", "x")
	require.NoError(t, err)
	reader := access.Role{Name: "reader", Rules: []access.Rule{{Rights: access.Read, From: []byte("a"), To: []byte("b")}}}
	token := func(user string) access.Change {
		return access.SetToken(access.Token{Hash: access.HashToken("secret of " + user), User: user})
	}
	_, err = store.ChangeAccess(ctx, 0, access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}), token("root"),
		access.SetRole(reader), access.SetUser(access.User{Name: "alice", Roles: []string{"reader"}}), token("alice"))
	require.NoError(t, err)
	_, err = open.Get(ctx, "a1")
	require.ErrorIs(t, err, rpctypes.ErrUserEmpty)

	as := func(name string) *clientv3.Client {
		c, err := clientv3.New(clientv3.Config{Endpoints: []string{address}, Username: name, Password: "secret of " + name})
		require.NoError(t, err)
		t.Cleanup(func() { c.Close() })
		return c
	}
	alice := as("alice")
	got, err := alice.Get(ctx, "a1")
	require.NoError(t, err)
	require.Len(t, got.Kvs, 1)
	for _, op := range []clientv3.Op{clientv3.OpPut("a1", "y"), clientv3.OpGet("b"),
		clientv3.OpGet("a", clientv3.WithFromKey()), clientv3.OpDelete("a1", clientv3.WithPrevKV()),
		clientv3.OpTxn(nil, []clientv3.Op{clientv3.OpTxn(nil, nil, []clientv3.Op{clientv3.OpPut("a1", "y")})}, nil)} {
		_, err = alice.Do(ctx, op)
		require.ErrorIs(t, err, rpctypes.ErrPermissionDenied, "%+v", op)
	}
	watch := alice.Watch(ctx, "a", clientv3.WithPrefix(), clientv3.WithRev(2))
	require.Equal(t, []string{"PUT a1=x@2"}, events(t, watch, 1))
	_, err = store.ChangeAccess(ctx, 0, access.SetUser(access.User{Name: "alice"}))
	require.NoError(t, err)
	_, err = as("root").Put(ctx, "a1", "secret")
	require.NoError(t, err)
	for r := range watch {
		require.Empty(t, r.Events, "the right was gone before this")
	}
	_, err = clientv3.New(clientv3.Config{Endpoints: []string{address}, Username: "root", Password: "guessed"})
	require.ErrorIs(t, err, rpctypes.ErrAuthFailed)
}

// errorOf drops the result of a call.
func errorOf[T any](_ T, err error) error { return err }

func TestUsersAndRolesAsInEtcd(t *testing.T) {
	t.Parallel()
	t.Run("etcd", func(t *testing.T) { manageUsers(t, original(t)) })
	t.Run("ledgerkv", func(t *testing.T) { _, at := withUsers(t); manageUsers(t, at) })
}

func manageUsers(t *testing.T, address string) {
	ctx, c := testContext(t), dial(t, address)
	as := func(name, password string) *clientv3.Client {
		c, err := clientv3.New(clientv3.Config{Endpoints: []string{address}, Username: name, Password: password})
		require.NoError(t, err)
		t.Cleanup(func() { c.Close() })
		return c
	}
	root := as("root", "pw") // logs in by itself once that is needed
	require.ErrorIs(t, errorOf(c.AuthEnable(ctx)), rpctypes.ErrRootUserNotExist)
	require.NoError(t, errors.Join(errorOf(c.UserAdd(ctx, "root", "pw")), errorOf(c.RoleAdd(ctx, "root")),
		errorOf(c.UserGrantRole(ctx, "root", "root")), errorOf(c.AuthEnable(ctx))))
	require.ErrorIs(t, errorOf(c.UserAdd(ctx, "eve", "pw")), rpctypes.ErrUserEmpty)
	require.ErrorIs(t, errorOf(root.UserDelete(ctx, "root")), rpctypes.ErrInvalidAuthMgmt)
	require.NoError(t, errors.Join(errorOf(root.UserAdd(ctx, "alice", "pw")), errorOf(root.RoleAdd(ctx, "admin")),
		errorOf(root.UserGrantRole(ctx, "alice", "admin")),
		errorOf(root.RoleGrantPermission(ctx, "admin", "k", "", clientv3.PermissionType(clientv3.PermRead))),
		errorOf(root.RoleGrantPermission(ctx, "admin", "a", "b", clientv3.PermissionType(clientv3.PermReadWrite)))))
	role, err := root.RoleGet(ctx, "admin")
	require.NoError(t, err)
	var permissions []string
	for _, p := range role.Perm {
		permissions = append(permissions, fmt.Sprintf("%v %s-%s", p.PermType, p.Key, p.RangeEnd))
	}
	require.Equal(t, []string{"READWRITE a-b", "READ k-"}, permissions)

	alice := as("alice", "pw")
	lease, err := alice.Grant(ctx, 600)
	require.NoError(t, err)
	set(t, alice, "a1", "", clientv3.WithLease(lease.ID))
	set(t, root, "secret", "", clientv3.WithLease(lease.ID))
	require.NoError(t, errorOf(alice.Get(ctx, "k")))
	require.NoError(t, errorOf(root.RoleRevokePermission(ctx, "admin", "k", "")))
	for i, err := range []error{errorOf(alice.Get(ctx, "k")), errorOf(alice.UserList(ctx)),
		errorOf(alice.UserGrantRole(ctx, "alice", "root")),
		errorOf(alice.Revoke(ctx, lease.ID)), errorOf(alice.TimeToLive(ctx, lease.ID, clientv3.WithAttachedKeys()))} {
		require.ErrorIs(t, err, rpctypes.ErrPermissionDenied, "call %d", i)
	}

	require.NoError(t, errorOf(root.UserChangePassword(ctx, "alice", "new")))
	require.ErrorIs(t, errorOf(alice.Get(ctx, "a1")), rpctypes.ErrAuthFailed)
	require.NoError(t, errorOf(as("alice", "new").Get(ctx, "a1")))
	require.NoError(t, errorOf(root.RoleDelete(ctx, "admin")))
	require.ErrorIs(t, errorOf(root.UserRevokeRole(ctx, "alice", "admin")), rpctypes.ErrRoleNotGranted)
	require.NoError(t, errorOf(root.UserDelete(ctx, "alice")))
	require.ErrorIs(t, errorOf(root.UserGet(ctx, "alice")), rpctypes.ErrUserNotFound)
}
