package client_test

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// tunnel is a client of five nodes whose only address leads to each follower in turn.
type tunnel struct {
	*client.Client
	leader    *fakeNode
	followers []*fakeNode
	members   []model.Member
	// open makes the nodes' own addresses reachable.
	open atomic.Bool
}

const (
	tunnelAddress = "tunnel:1"
	// tunnelDelay is the most that a tunnel may add to a call, in virtual time.
	tunnelDelay = 1300 * time.Millisecond
)

func newTunnel(t *testing.T, elsewhere func(context.Context) (net.Conn, error)) *tunnel {
	c := &tunnel{leader: newPipeNode(t, "leader", done).of("ours")}
	for i := range 4 {
		n := newPipeNode(t, fmt.Sprint("f", i), forwardsOr(leads("leader", c.leader.address))).of("ours")
		c.followers = append(c.followers, n)
		c.members = append(c.members, model.Member{ID: n.id, Client: n.address, Voter: true})
	}
	c.members = append(c.members, model.Member{ID: "leader", Client: c.leader.address, Voter: true})
	for _, n := range c.followers {
		n.has(give(&rpc.MembersResult{Members: c.members}))
	}
	var dials atomic.Int64
	c.Client = newClient(t, func(o *client.Options) {
		*o = client.Options{Endpoints: []string{tunnelAddress}}
		o.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			switch {
			case address == tunnelAddress:
				return dialPipe(ctx, c.followers[int(dials.Add(1)-1)%len(c.followers)].address)
			case c.open.Load():
				return dialPipe(ctx, address)
			}
			return elsewhere(ctx)
		}
	})
	return c
}

// behindTunnels runs a test for each thing that a connection to an advertised address may meet.
func behindTunnels(t *testing.T, test func(*testing.T, *tunnel)) {
	t.Parallel()
	for _, meets := range []string{"refusal", "silence", "another cluster"} {
		t.Run(meets, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				stranger := newPipeNode(t, "leader", done).of("theirs")
				test(t, newTunnel(t, func(ctx context.Context) (net.Conn, error) {
					switch meets {
					case "refusal":
						return nil, syscall.ECONNREFUSED
					case "silence":
						<-ctx.Done()
						return nil, ctx.Err()
					}
					return dialPipe(ctx, stranger.address)
				}))
				require.Zero(t, stranger.count())
			})
		})
	}
}

func putWithin(c *client.Client, limit time.Duration) error {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	_, err := c.Put(limited, key, value)
	return err
}

func TestOnlyTheFirstCallWaitsForAHiddenLeader(t *testing.T) {
	behindTunnels(t, func(t *testing.T, c *tunnel) {
		require.NoError(t, putWithin(c.Client, tunnelDelay))
		for i := range 12 {
			c.followers[i/3].cut()
			time.Sleep(time.Duration(i) * 7 * time.Second)
			synctest.Wait()
			require.NoError(t, putWithin(c.Client, time.Millisecond))
		}
	})
}

func TestShortCallsShareTheWaitForAHiddenLeader(t *testing.T) {
	behindTunnels(t, func(t *testing.T, c *tunnel) {
		for range 3 {
			require.ErrorContains(t, putWithin(c.Client, 300*time.Millisecond), c.leader.address)
		}
		time.Sleep(200 * time.Millisecond)
		require.NoError(t, putWithin(c.Client, 300*time.Millisecond))
	})
}

func TestShortCallsShareTheWaitForALeaderWithoutAnAddress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newClient(t, nil, newPipeNode(t, "a", forwardsOr(leads("b", ""))))
		require.Error(t, putWithin(c, 300*time.Millisecond))
		for range 3 {
			time.Sleep(time.Hour)
			require.NoError(t, putWithin(c, 300*time.Millisecond))
		}
	})
}

func TestAClientReturnsToALeaderThatWasHidden(t *testing.T) {
	behindTunnels(t, func(t *testing.T, c *tunnel) {
		require.NoError(t, putWithin(c.Client, tunnelDelay))
		c.open.Store(true)
		for range 12 {
			time.Sleep(time.Second)
			require.NoError(t, putWithin(c.Client, time.Millisecond))
		}
		require.NotZero(t, c.leader.count())
	})
}

func TestAWriteIsNotForwardedToALeaderThatHasJustDied(t *testing.T) {
	behindTunnels(t, func(t *testing.T, c *tunnel) {
		elected := time.Now().Add(3 * time.Second)
		c.followers[0].do(func(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
			switch {
			case !time.Now().Before(elected):
				return done(ctx, call)
			case call.Verb == rpc.VerbTxn: // A read waits for the election.
				time.Sleep(time.Until(elected))
				return done(ctx, call)
			case call.Forward:
				return code(rpc.CodeUncertain)(ctx, call)
			}
			return leads("leader", c.leader.address)(ctx, call)
		})
		require.NoError(t, putWithin(c.Client, 3100*time.Millisecond))
	})
}

func TestCallsThatNeedAHiddenNodeNameItsAddress(t *testing.T) {
	behindTunnels(t, func(t *testing.T, c *tunnel) {
		n := c.followers[0]
		n.do(give(&rpc.NodeStatus{ID: n.id, Groups: []model.GroupStatus{{Name: "kv", Members: c.members}}}))
		began := time.Now()
		for _, id := range []string{"leader", n.id} {
			_, err := c.Drain(ctx, id, client.DrainOptions{})
			require.ErrorContains(t, err, c.leader.address)
		}
		require.Less(t, time.Since(began), tunnelDelay)

		n.do(leads("leader", c.leader.address))
		require.ErrorContains(t, c.Transfer(ctx, "kv", n.id), c.leader.address)
		require.Less(t, n.count(), 150, "the attempts back off")
	})
}

func TestAnOldFailureDoesNotHideALeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		restarted, other := newPipeNode(t, "a", done), newPipeNode(t, "b", done)
		var up atomic.Bool
		c := newClient(t, func(o *client.Options) {
			o.Dial = func(ctx context.Context, address string) (net.Conn, error) {
				if address == restarted.address && !up.Load() {
					return nil, syscall.ECONNREFUSED
				}
				return dialPipe(ctx, address)
			}
		}, restarted, other)
		require.NoError(t, putWithin(c, time.Second))
		up.Store(true)
		time.Sleep(time.Hour)

		other.do(forwardsOr(leads("a", restarted.address)))
		before := other.count()
		require.NoError(t, putWithin(c, time.Second))
		require.Equal(t, before+1, other.count(), "one redirect")
		require.Equal(t, 1, restarted.count())
	})
}
