//go:build long

package etcd

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

func TestAuthUsesTheStoreWithTheUsers(t *testing.T) {
	t.Parallel()
	c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
		opts.Groups = append(opts.Groups, kv.StoreGroup(9, "meta"))
		opts.Frontends = []kv.Frontend{
			server.Frontend(server.PortOptions{Client: "127.0.0.1:0"}),
			Frontend(PortOptions{Address: "127.0.0.1:0", Store: "meta"}),
		}
	}})
	a := &auth{Server: serverOf(c, 0)}
	put := func(ctx context.Context) error {
		return errOf((&keys{Server: a.Server}).Put(ctx, &pb.PutRequest{Key: []byte("k")}))
	}
	addUser := func(as context.Context, name string) context.Context {
		require.NoError(t, errOf(a.UserAdd(as, &pb.AuthUserAddRequest{Name: name, Password: "secret"})))
		login, err := a.Authenticate(t.Context(), &pb.AuthenticateRequest{Name: name, Password: "secret"})
		require.NoError(t, err)
		return metadata.NewIncomingContext(t.Context(), metadata.Pairs(rpctypes.TokenFieldNameGRPC, login.Token))
	}
	asRoot := addUser(t.Context(), root)
	require.ErrorIs(t, put(t.Context()), rpctypes.ErrGRPCUserEmpty)
	require.NoError(t, put(asRoot))
	require.ErrorIs(t, put(addUser(asRoot, "alice")), rpctypes.ErrGRPCPermissionDenied)
	status, err := a.AuthStatus(t.Context(), nil)
	require.NoError(t, err)
	require.True(t, status.Enabled)
}
