package kvtest_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/vfs"
)

var groupKey = []byte("key")

func bounded(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func errorOf[T any](_ T, err error) error { return err }

func create(t *testing.T, c *kvtest.Cluster, g kv.NewGroup) {
	t.Helper()
	require.NoError(t, errorOf(c.Host(0).CreateGroup(bounded(t), g)))
}

func TestADroppedStoreLeavesNothingBehind(t *testing.T) {
	for _, engine := range []kv.EngineKind{kv.BTree, kv.Pebble} {
		synctest.Test(t, func(t *testing.T) {
			c := kvtest.NewWith(t, 1, kvtest.Options{Engine: engine})
			ctx := bounded(t)
			create(t, c, kv.NewGroup{Name: "other"})
			time.Sleep(time.Second)
			before := hostGoroutines()
			create(t, c, kv.NewGroup{Name: "acme"})
			s := c.Host(0).Store("acme")
			require.EqualValues(t, datadir.BaseFormat, s.Group().Format())
			put := func(tx *kv.Tx) error {
				tx.Put(groupKey, nil)
				return nil
			}
			require.NoError(t, kv.Update(ctx, s, put))
			view, err := s.View(ctx, kv.GetOptions{})
			require.NoError(t, err)
			watch := s.Watch(ctx, kv.WatchOptions{})
			require.NoError(t, errorOf(c.Host(0).Reload(c.Host(0).Options())))

			require.NoError(t, c.Host(0).DropGroup(ctx, "acme"))
			require.Nil(t, c.Host(0).Store("acme"))
			for i, err := range []error{
				errorOf(s.Put(ctx, groupKey, nil)), errorOf(s.GetWith(ctx, groupKey, kv.GetOptions{Level: kv.Local})),
				errorOf(s.Range(ctx, kv.RangeOptions{})), errorOf(view.Get(groupKey)), errorOf(s.Access(ctx)),
				errorOf(s.Streams(ctx, model.StreamListOptions{})), errorOf(s.Grant(ctx, time.Minute)),
				kv.Update(ctx, s, put),
			} {
				require.ErrorIs(t, err, kv.ErrGroupDropped, "%s, call %d", engine, i)
			}
			for _, err := range watch {
				require.ErrorIs(t, err, kv.ErrGroupDropped)
			}
			time.Sleep(2 * time.Second)
			require.Equal(t, before, hostGoroutines())
			page := httptest.NewRecorder()
			c.Host(0).Handler().ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
			require.Contains(t, page.Body.String(), `group="other"`)
			require.NotContains(t, page.Body.String(), "acme")
			require.NoError(t, c.Host(0).Ready())
		})
	}
}

// hostGoroutines counts the goroutines that run this module's code in a bubble.
func hostGoroutines() (count int) {
	synctest.Wait()
	stacks := make([]byte, 4<<20)
	for stack := range strings.SplitSeq(string(stacks[:runtime.Stack(stacks, true)]), "\n\n") {
		if strings.Contains(stack, "synctest bubble") && strings.Contains(stack, "ledgerkv/") {
			count++
		}
	}
	return count
}

func TestCreatedGroupsOpenWithoutAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		ctx := bounded(t)
		create(t, c, kv.NewGroup{Name: "solo", Nodes: []string{"n1"}})
		require.NoError(t, errorOf(c.Host(0).Store("solo").Put(ctx, groupKey, nil)))
		require.NoError(t, c.Host(0).DropGroup(ctx, "log"))
		create(t, c, kv.NewGroup{Name: "log", Log: true})
		require.NoError(t, c.Host(0).Drain(ctx))
		for i := range 3 {
			c.Crash(i)
		}
		c.Restart(0)
		require.Len(t, c.Host(0).Groups(), 3)
		require.NotEqualValues(t, 2, c.Host(0).Group("log").ID())
		require.NoError(t, errorOf(c.Host(0).Store("solo").Get(ctx, groupKey)))
		require.ErrorIs(t, errorOf(c.Host(0).CreateGroup(ctx, kv.NewGroup{Name: "more"})), kv.ErrNoCatalog)
	})
}

// crampedDisk can't create the directories of groups while full is set.
type crampedDisk struct {
	vfs.FS
	full *atomic.Bool
}

func (d crampedDisk) MkdirAll(dir string) error {
	if d.full.Load() && strings.Contains(dir, "groups/") {
		return errors.New("too many directories")
	}
	return d.FS.MkdirAll(dir)
}

func TestAFailedOpenIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(i int, o *kv.HostOptions) {
			if i == 2 {
				o.Node.FS = crampedDisk{o.Node.FS, &full}
			}
		}})
		full.Store(true)
		create(t, c, kv.NewGroup{Name: "acme"})
		require.ErrorContains(t, c.Host(2).Groups()[2].Err, "too many directories")
		require.NoError(t, errorOf(c.Store(2).Put(bounded(t), groupKey, nil)))
		full.Store(false)
		time.Sleep(5 * time.Second)
		require.NoError(t, errorOf(c.Host(2).Store("acme").Put(bounded(t), groupKey, nil)))
	})
}

func TestInvalidGroupChangesAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, o *kv.HostOptions) {
			slices.Reverse(o.Groups)
			required := kv.LogGroup(3, "required")
			required.SegmentSize = 1 << 16
			required.Required = true
			o.Groups = append(o.Groups, required)
		}})
		ctx := bounded(t)
		create(t, c, kv.NewGroup{Name: "acme"})
		for _, admin := range []interface {
			CreateGroup(context.Context, kv.NewGroup) (kv.GroupInfo, error)
			DropGroup(context.Context, string) error
		}{c.Host(0), c.Client()} {
			for _, g := range []kv.NewGroup{
				{}, {Name: "a/b"}, {Name: "-a"}, {Name: "a\n"}, {Name: "a", Replicas: -1}, {Name: "a", Replicas: 2},
				{Name: "a", Nodes: []string{"n9"}}, {Name: "a", KeepFor: 1}, {Name: "a", Log: true, KeepHistory: 1},
			} {
				require.ErrorAs(t, errorOf(admin.CreateGroup(ctx, g)), new(*kv.InvalidError), "%+v", g)
			}
			require.ErrorIs(t, errorOf(admin.CreateGroup(ctx, kv.NewGroup{Name: "acme"})), kv.ErrGroupExists)
			require.ErrorIs(t, admin.DropGroup(ctx, "none"), kv.ErrNoGroup)
			for _, name := range []string{"log", "kv", "required"} {
				require.ErrorAs(t, admin.DropGroup(ctx, name), new(*kv.InvalidError))
			}
		}
	})
}

func TestAClientFindsAPlacedGroupAsItMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 5)
		ctx := bounded(t)
		remote := c.ClientWith(client.Options{Endpoints: []string{c.Address(0)}, Group: "acme", ReadFrom: client.Any})
		placed := kv.NewGroup{Name: "acme", Nodes: []string{"n3", "n4", "n5"}, KeepHistory: -time.Second}
		info, err := remote.CreateGroup(ctx, placed)
		require.NoError(t, err)
		require.Equal(t, placed.Nodes, info.Voters)
		require.Equal(t, placed.KeepHistory, info.KeepHistory)
		require.Nil(t, c.Host(0).Store("acme"))
		require.GreaterOrEqual(t, c.LeaderOf("acme"), 2)
		next, stop := iter.Pull2(remote.Watch(ctx, kv.WatchOptions{}))
		defer stop()
		for _, leaving := range []int{2, 3, -1} {
			revision, err := remote.Put(ctx, groupKey, nil)
			require.NoError(t, err)
			batch, err, _ := next()
			require.NoError(t, err)
			require.Equal(t, revision, batch.Revision)
			if leaving >= 0 {
				remove := client.MemberChange{Kind: client.RemoveMember, ID: string(c.ID(leaving))}
				require.NoError(t, remote.ChangeCluster(ctx, []client.MemberChange{remove}))
				c.Stop(leaving)
			}
		}
		cluster, err := remote.Cluster(ctx)
		require.NoError(t, err)
		require.Equal(t, []string{"n1", "n2", "n5"}, cluster.Groups[2].Voters)
	})
}

func TestAnAddedNodeGetsTheCreatedGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 1)
		create(t, c, kv.NewGroup{Name: "acme"})
		require.NoError(t, errorOf(c.Host(0).Store("acme").Put(bounded(t), groupKey, nil)))
		require.NoError(t, errorOf(c.Host(c.Add()).Store("acme").Get(bounded(t), groupKey)))
	})
}

func TestClientsDoNotContinueWithANamesake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		ctx := bounded(t)
		groups := []kv.NewGroup{{Name: "acme"}, {Name: "events", Log: true}}
		for _, g := range groups {
			create(t, c, g)
		}
		require.NoError(t, errorOf(c.Host(0).Store("acme").Put(ctx, groupKey, nil)))
		require.NoError(t, errorOf(c.Host(0).Log("events").Append(ctx, groupKey)))
		remote := c.ClientWith(client.Options{Group: "acme"})
		next, stop := iter.Pull2(remote.Watch(ctx, kv.WatchOptions{Revision: 1}))
		defer stop()
		_, err, _ := next()
		require.NoError(t, err)
		follower := remote.Log("events").Follow(client.FollowOptions{})
		defer follower.Close()
		require.NoError(t, errorOf(follower.Next(ctx)))

		for _, g := range groups {
			require.NoError(t, remote.DropGroup(ctx, g.Name))
			create(t, c, g)
		}
		require.ErrorIs(t, errorOf(follower.Next(ctx)), client.ErrNoGroup)
		require.ErrorIs(t, errorOf(remote.Put(ctx, groupKey, nil)), client.ErrNoGroup)
		require.NoError(t, errorOf(remote.Log("events").Append(ctx, groupKey)))

		require.NoError(t, remote.DropGroup(ctx, "acme"))
		require.NoError(t, errorOf(remote.CreateGroup(ctx, groups[0])))
		require.ErrorIs(t, errorOf(remote.Get(ctx, groupKey)), client.ErrNotFound)
		_, err, _ = next()
		require.ErrorIs(t, err, client.ErrNoGroup)
	})
}

func TestAnIsolatedNodeDoesNotDenyThatAGroupExists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		time.Sleep(2 * time.Second)
		c.Isolate(2)
		create(t, c, kv.NewGroup{Name: "acme"})
		remote := c.ClientWith(client.Options{Endpoints: []string{c.Address(2)}, Group: "acme"})
		require.NoError(t, errorOf(remote.Put(bounded(t), groupKey, nil)))
	})
}

func TestRightsEndWithTheirGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		ctx := bounded(t)
		changes := []access.Change{access.SetRole(access.Role{Name: "tenant", Rules: []access.Rule{
			{Rights: access.Admin, Group: "acme"}, {Rights: access.Read, Group: "events"},
		}})}
		for user, role := range map[string]string{"root": access.AdminRole, "alice": "tenant"} {
			changes = append(changes, access.SetUser(access.User{Name: user, Roles: []string{role}}),
				access.SetToken(access.Token{Hash: access.HashToken(user), User: user}))
		}
		require.NoError(t, errorOf(c.Store(0).ChangeAccess(ctx, 0, changes...)))
		as := func(user, group string) *client.Client {
			return c.ClientWith(client.Options{Token: user, Group: group})
		}
		create(t, c, kv.NewGroup{Name: "acme"})
		create(t, c, kv.NewGroup{Name: "other"})
		create(t, c, kv.NewGroup{Name: "events", Log: true, Nodes: []string{"n3"}})
		require.NoError(t, errorOf(as("alice", "acme").Put(ctx, groupKey, nil)))
		require.ErrorIs(t, errorOf(as("alice", "other").Get(ctx, groupKey)), client.ErrDenied)
		require.ErrorIs(t, as("alice", "acme").DropGroup(ctx, "acme"), client.ErrDenied)

		conn, err := rpc.Dial(ctx, c.Address(0), rpc.ConnOptions{Token: "alice", Dial: c.Link().Dial})
		require.NoError(t, err)
		defer conn.Close()
		err = conn.Call(ctx, "acme", rpc.VerbDropGroup, &rpc.DropGroupArgs{Name: "other"}, &rpc.Empty{})
		require.ErrorContains(t, err, "expected no group")

		require.NoError(t, as("root", "kv").DropGroup(ctx, "acme"))
		create(t, c, kv.NewGroup{Name: "acme"})
		require.ErrorIs(t, errorOf(as("alice", "acme").Get(ctx, groupKey)), client.ErrDenied)
		require.NoError(t, errorOf(as("alice", "kv").Log("events").Get(ctx, 1)))
	})
}

func TestARemoteBackupSeesPlacedGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		create(t, c, kv.NewGroup{Name: "acme", Nodes: []string{"n3"}})
		c.LeaderOf("acme")
		source := c.Client().Source()
		defer source.Close()
		found, err := source.Describe(bounded(t))
		require.NoError(t, err)
		require.Equal(t, c.Host(0).Node().Lineage(), found.Lineage)
		require.Len(t, found.Existing, 3)
		require.NoError(t, found.Groups[2].Err)
		require.Equal(t, 1, found.Groups[2].Placement.Replicas)
	})
}

func TestAReplicaCanLeaveANodeAndComeBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 2)
		ctx := bounded(t)
		create(t, c, kv.NewGroup{Name: "acme", Nodes: []string{"n1"}})
		remote := c.ClientWith(client.Options{Group: "acme"})
		require.NoError(t, errorOf(remote.Put(ctx, groupKey, nil)))
		for from, to := range []int{1, 0} {
			kept := c.Host(from).Store("acme")
			peer := c.Host(to).Options().Node.Peers[to]
			move := kv.MemberChange{
				Kind: kv.AddLearner, ID: peer.ID, Address: peer.Address, Promote: true, Replaces: c.ID(from),
			}
			require.NoError(t, errorOf(kept.ChangeMembers(ctx, []kv.MemberChange{move}, nil)))
			time.Sleep(10 * time.Second)
			require.Nil(t, c.Host(from).Store("acme"))
			require.ErrorIs(t, errorOf(kept.Get(ctx, groupKey)), kv.ErrGroupDropped)
			require.NoError(t, errorOf(remote.Get(ctx, groupKey)))
		}
	})
}

func TestACreatedGroupWithLostFilesIsRepaired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := ""
		c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(_ int, o *kv.HostOptions) {
			if lost != "" {
				require.NoError(t, o.Node.FS.RemoveAll(lost))
			}
		}})
		create(t, c, kv.NewGroup{Name: "acme"})
		require.NoError(t, errorOf(c.Host(0).Store("acme").Put(bounded(t), groupKey, nil)))
		lost = fmt.Sprintf("data/groups/%016x", uint64(c.Host(0).Group("acme").ID()))
		c.Restart(0)
		time.Sleep(10 * time.Second)
		require.NoError(t, c.Host(0).Groups()[2].Err)
		require.NoError(t, errorOf(c.Host(0).Store("acme").Get(bounded(t), groupKey)))
	})
}

func TestACreatedStoreNeverHoldsTheUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, o *kv.HostOptions) { o.Groups = o.Groups[1:] }})
		create(t, c, kv.NewGroup{Name: "kv"})
		root := access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}})
		require.NoError(t, errorOf(c.Store(0).ChangeAccess(bounded(t), 0, root)))
		c.Restart(0)
		require.NoError(t, errorOf(c.Client().Log("log").Append(bounded(t), groupKey)))
	})
}

func TestAPlacedGroupWithoutAQuorumLeavesItsNodeReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.New(t, 3)
		create(t, c, kv.NewGroup{Name: "pair", Nodes: []string{"n1", "n3"}})
		require.NoError(t, errorOf(c.Host(0).Store("pair").Put(bounded(t), groupKey, nil)))
		time.Sleep(2 * time.Second)
		c.Crash(2)
		for range 2 {
			time.Sleep(10 * time.Second)
			require.NoError(t, c.Host(0).Ready())
			c.Restart(0)
		}
		c.Crash(1)
		time.Sleep(10 * time.Second)
		require.Error(t, c.Host(0).Ready())
	})
}
