package store_test

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

type accessChanger interface {
	ChangeAccess(ctx context.Context, seen uint64, changes ...access.Change) (uint64, error)
}

func setAdmin(name string) access.Change {
	return access.SetUser(access.User{Name: name, Roles: []string{access.AdminRole}})
}

// setToken gives a user the token with which clientOf logs in.
func setToken(user string) access.Change {
	return access.SetToken(access.Token{Hash: access.HashToken(user), User: user})
}

func clientOf(c *kvtest.Cluster, user string) *client.Client {
	return c.ClientWith(client.Options{Token: user})
}

func authEnabledOn(c *kvtest.Cluster, i int) bool {
	return kvmachine.AccessOf(bridge.Group(c.Store(i).Group())).AuthEnabled()
}

func TestTheLastUserIsRemovedOnlyWithDisableAuth(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, ctx := kvtest.New(t, 3), t.Context()
		for _, caller := range []accessChanger{c.Store(0), c.Store(1), clientOf(c, "root")} {
			_, err := c.Store(0).ChangeAccess(ctx, 0, setAdmin("root"), setToken("root"), setAdmin("other"))
			require.NoError(t, err)
			all := []access.Change{access.RemoveUser("root"), access.RemoveUser("other")}
			_, err = caller.ChangeAccess(ctx, 0, all...)
			require.ErrorContains(t, err, "access.DisableAuth")
			_, err = caller.ChangeAccess(ctx, 0, append(all, access.EnableAuth(), access.Force())...)
			require.ErrorContains(t, err, "access.DisableAuth")
			_, err = c.Client().Get(ctx, []byte("k"))
			require.ErrorIs(t, err, client.ErrDenied)

			_, err = caller.ChangeAccess(ctx, 0, append(all, access.DisableAuth())...)
			require.NoError(t, err)
			state, err := c.Store(0).Access(ctx)
			require.NoError(t, err)
			require.Empty(t, state.Records())
		}
	})
}

func TestConcurrentRemovalsLeaveOneUser(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, ctx := kvtest.NewWith(t, 3, kvtest.Options{Latency: 5 * time.Millisecond}), t.Context()
		for _, callers := range [][]accessChanger{
			{c.Store(0), c.Store(0)}, {c.Store(1), c.Store(2)}, {clientOf(c, "u0"), clientOf(c, "u1")},
		} {
			_, err := c.Store(0).ChangeAccess(ctx, 0, setAdmin("u0"), setToken("u0"), setAdmin("u1"), setToken("u1"))
			require.NoError(t, err)
			results := make(chan error)
			for i, caller := range callers {
				go func() {
					_, err := caller.ChangeAccess(ctx, 0, access.RemoveUser(fmt.Sprint("u", i)))
					results <- err
				}()
			}
			first, second := <-results, <-results
			require.NotEqual(t, first == nil, second == nil, "%v; %v", first, second)
			require.NotErrorIs(t, first, kv.ErrAccessChanged)
			require.NotErrorIs(t, second, kv.ErrAccessChanged)
			state, err := c.Store(0).Access(ctx)
			require.NoError(t, err)
			require.Len(t, state.Users(), 1)
		}
	})
}

// The removal is checked against version 0, which the argument "seen" can't name.
func TestARemovalThatRacesWithTheFirstUserLeavesIt(t *testing.T) {
	t.Parallel()
	for delay := range 12 {
		synctest.Test(t, func(t *testing.T) {
			c, ctx := kvtest.NewWith(t, 3, kvtest.Options{Latency: 5 * time.Millisecond}), t.Context()
			removed := make(chan struct{})
			go func() {
				defer close(removed)
				_, _ = c.Store(1).ChangeAccess(ctx, 0, access.RemoveUser("root")) // It does nothing, or is refused.
			}()
			time.Sleep(time.Duration(delay) * 2 * time.Millisecond)
			_, err := c.Store(0).ChangeAccess(ctx, 0, setAdmin("root"), access.Force())
			require.NoError(t, err)
			<-removed
			state, err := c.Store(0).Access(ctx)
			require.NoError(t, err)
			require.True(t, state.AuthEnabled())
		})
	}
}

func TestEnablingAuthenticationNeedsEveryMemberOrForce(t *testing.T) {
	t.Parallel()
	for _, disabled := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c, ctx := kvtest.New(t, 3), t.Context()
			changes := []access.Change{setAdmin("root"), setToken("root")}
			if disabled {
				_, err := c.Store(0).ChangeAccess(ctx, 0, append(changes, access.DisableAuth())...)
				require.NoError(t, err)
				changes = []access.Change{access.EnableAuth()}
			}
			remote := c.Client()
			c.Isolate(2) // No node has noticed that when the first call begins.
			for _, caller := range []accessChanger{c.Store(0), c.Store(1), remote} {
				_, err := caller.ChangeAccess(ctx, 0, changes...)
				require.ErrorContains(t, err, "[n3] can't be reached")
				require.NotErrorIs(t, err, kv.ErrUncertain)
				require.False(t, authEnabledOn(c, 0))
			}
			_, err := remote.ChangeAccess(ctx, 0, append(changes, access.Force())...)
			require.NoError(t, err)
			require.True(t, authEnabledOn(c, 0))
			_, err = c.Store(0).ChangeAccess(ctx, 0, setAdmin("second"))
			require.NoError(t, err, "later users need only a majority")
		})
	}
}

func TestARestoreWritesNoKeyWhileAMemberWouldMissItsUsers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		from, to, ctx := kvtest.New(t, 1).Store(0), kvtest.New(t, 3), t.Context()
		hosttest.Put(t, from, "k")
		_, err := from.ChangeAccess(ctx, 0, setAdmin("root"))
		require.NoError(t, err)
		var file bytes.Buffer
		require.NoError(t, from.Backup(ctx, &file))
		to.Isolate(2)
		err = kv.Restore(ctx, to.Store(0), bytes.NewReader(file.Bytes()), kv.RestoreOptions{})
		require.ErrorContains(t, err, "[n3] can't be reached")
		_, err = to.Store(0).Get(ctx, []byte("k"))
		require.ErrorIs(t, err, kv.ErrNotFound)
		to.Heal()
		require.NoError(t, kv.Restore(ctx, to.Store(0), &file, kv.RestoreOptions{}))
	})
}

func TestTheFirstUserHasReachedAllMembersWhenItsCallReturns(t *testing.T) {
	t.Parallel()
	for caller := range 2 {
		synctest.Test(t, func(t *testing.T) {
			c := kvtest.NewWith(t, 5, kvtest.Options{Latency: 20 * time.Millisecond})
			_, err := c.Store(caller).ChangeAccess(t.Context(), 0, setAdmin("root"))
			require.NoError(t, err)
			for i := range c.Size() {
				require.True(t, authEnabledOn(c, i), "node %d", i)
			}
		})
	}
}

func TestEveryNodeOfAHealthyClusterAddsTheFirstUserPromptly(t *testing.T) {
	t.Parallel()
	timers := func(election, heartbeat, quietAfter time.Duration) kvtest.Options {
		return kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			opts.Node.ElectionTimeout = election
			opts.Node.HeartbeatInterval = heartbeat
			opts.Node.TickInterval = heartbeat / 5
			opts.Node.QuietAfter = quietAfter
		}}
	}
	for name, shape := range map[string]struct {
		nodes   int
		opts    kvtest.Options
		prepare func(*testing.T, *kvtest.Cluster)
		within  time.Duration
	}{
		"one node": {nodes: 1, within: time.Second},
		"quiet":    {nodes: 3, within: time.Second},
		"spares":   {nodes: 5, opts: kvtest.Options{Voters: 3}, within: time.Second},
		"a learner": {nodes: 3, within: time.Second, prepare: func(t *testing.T, c *kvtest.Cluster) {
			demote := []raft.MemberChange{{Kind: raft.DemoteMember, ID: c.ID(2)}}
			require.NoError(t, c.Host(0).ChangeMembers(t.Context(), demote))
		}},
		"a placed group": {nodes: 3, within: time.Second, prepare: func(t *testing.T, c *kvtest.Cluster) {
			_, err := c.Host(0).CreateGroup(t.Context(), model.NewGroup{Name: "own", Nodes: []string{"n3"}})
			require.NoError(t, err)
		}},
		"a node that has rejoined": {nodes: 3, within: time.Second, prepare: func(_ *testing.T, c *kvtest.Cluster) {
			c.Wipe(2)
			c.Restart(2)
		}},
		"never quiet":          {nodes: 3, opts: timers(0, 0, -1), within: 2 * time.Second},
		"slow timers":          {nodes: 3, opts: timers(15*time.Second, 5*time.Second, 0), within: 30 * time.Second},
		"slow and never quiet": {nodes: 3, opts: timers(15*time.Second, time.Second, -1), within: 35 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, ctx := kvtest.NewWith(t, shape.nodes, shape.opts), t.Context()
				if shape.prepare != nil {
					shape.prepare(t, c)
				}
				for i := range c.Size() {
					time.Sleep(21 * time.Second) // The groups go quiet.
					began := time.Now()
					_, err := c.Store(i).ChangeAccess(ctx, 0, setAdmin("root"))
					require.NoError(t, err, "node %d", i)
					require.Less(t, time.Since(began), shape.within, "node %d", i)
					_, err = c.Store(i).ChangeAccess(ctx, 0, access.RemoveUser("root"), access.DisableAuth())
					require.NoError(t, err)
				}
			})
		})
	}
}
