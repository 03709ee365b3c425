package client_test

import (
	"context"
	"net"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestARedirectToAnotherIPFamilyIsFollowed(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		advertised, stranger, reachable string
		silent                          bool
	}{
		{"[2001:db8::2]:7411", "192.0.2.9", "192.0.2.2", false},
		{"[2001:db8::2]:7411", "192.0.2.9", "192.0.2.2", true},
		{"192.0.2.2:7411", "2001:db8::9", "2001:db8::2", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			follower := newPipeNode(t, "a", leads("b", c.advertised))
			leader := newPipeNode(t, "b", give(&rpc.Empty{}))
			follower.has(func(context.Context, *rpc.Call) (rpc.Message, error) {
				time.Sleep(10 * time.Millisecond) // The redirect arrives first.
				return &rpc.MembersResult{
					Members: []model.Member{{ID: "a"}, {ID: "b", Client: c.advertised}},
					Hosts:   []string{"", c.stranger + " " + c.reachable},
				}, nil
			})
			dial := func(ctx context.Context, address string) (net.Conn, error) {
				switch address {
				case follower.address, net.JoinHostPort(c.stranger, "7411"):
					return dialPipe(ctx, follower.address)
				case net.JoinHostPort(c.reachable, "7411"):
					return dialPipe(ctx, leader.address)
				}
				if c.silent {
					<-ctx.Done()
				}
				return nil, syscall.ENETUNREACH
			}
			began := time.Now()
			cl := newClient(t, func(o *client.Options) { o.Dial = dial }, follower)
			require.NoError(t, cl.Transfer(ctx, "kv", "a"), "only the leader serves this")
			require.Equal(t, 1, leader.count())
			require.Less(t, time.Since(began), 500*time.Millisecond)
			time.Sleep(time.Second)
		})
	}
}

func TestWithoutTLSATokenGoesOnlyToTheAdvertisedAddress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const advertised = "[2001:db8::2]:7411"
		follower := newPipeNode(t, "a", leads("b", advertised))
		follower.has(func(context.Context, *rpc.Call) (rpc.Message, error) {
			return &rpc.MembersResult{
				Members: []model.Member{{ID: "a"}, {ID: "b", Client: advertised}},
				Hosts:   []string{"", "192.0.2.9"},
			}, nil
		})
		var dialed sync.Map
		dial := func(ctx context.Context, address string) (net.Conn, error) {
			dialed.Store(address, true)
			return dialPipe(ctx, address)
		}
		cl := newClient(t, func(o *client.Options) {
			o.Dial = dial
			o.Token = "token"
			o.RetryTimeout = time.Second
		}, follower)
		require.Error(t, cl.Transfer(ctx, "kv", "a"))
		_, found := dialed.Load(advertised)
		require.True(t, found)
		_, found = dialed.Load("192.0.2.9:7411")
		require.False(t, found)
		time.Sleep(time.Second)
	})
}
