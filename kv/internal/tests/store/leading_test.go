package store_test

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/node"
)

// activation is one call of a function by WhileLeading.
type activation struct {
	node         int
	ctx          context.Context
	token        coord.Token
	fence        kv.Compare
	began, ended time.Time
}

// standbys is a cluster that records the activations of its nodes.
type standbys struct {
	*kvtest.Cluster
	t *testing.T
	// stopping, if set, is what a function does after its cancellation.
	stopping func(ctx context.Context, s *kv.Store)
	calls    sync.WaitGroup

	mu  sync.Mutex
	all []activation
}

func withStandbys(t *testing.T, opts kvtest.Options, test func(t *testing.T, c *standbys)) {
	synctest.Test(t, func(t *testing.T) {
		c := &standbys{Cluster: kvtest.NewWith(t, 3, opts), t: t}
		t.Cleanup(c.calls.Wait)
		test(t, c)
	})
}

// call calls WhileLeading on the store "kv" of some nodes, and lets a function start.
func (c *standbys) call(nodes ...int) {
	for _, i := range nodes {
		c.callOn(c.t.Context(), i, "kv")
	}
	time.Sleep(500 * time.Millisecond)
}

func (c *standbys) callOn(ctx context.Context, i int, name string) <-chan error {
	store, result := c.Host(i).Store(name), make(chan error, 1)
	c.calls.Go(func() {
		result <- store.WhileLeading(ctx, func(ctx context.Context, token coord.Token) {
			c.mu.Lock()
			n := len(c.all)
			started := activation{node: i, ctx: ctx, token: token, fence: coord.Fence(ctx), began: time.Now()}
			c.all = append(c.all, started)
			c.mu.Unlock()
			<-ctx.Done()
			if c.stopping != nil && c.t.Context().Err() == nil {
				c.stopping(context.WithoutCancel(ctx), store)
			}
			c.mu.Lock()
			defer c.mu.Unlock()
			c.all[n].ended = time.Now()
		})
	})
	synctest.Wait()
	return result
}

func (c *standbys) activations() []activation {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.all)
}

// inTurns requires n activations with rising tokens, of which each has ended before the next, and the last one runs.
func (c *standbys) inTurns(n int) []activation {
	c.t.Helper()
	all := c.activations()
	require.Len(c.t, all, n)
	for i, next := range all[1:] {
		require.Greater(c.t, next.token, all[i].token)
		require.NotZero(c.t, all[i].ended)
		require.False(c.t, next.began.Before(all[i].ended), "the functions overlap")
	}
	require.NoError(c.t, all[n-1].ctx.Err())
	return all
}

func commitsWith(t *testing.T, s *kv.Store, fence kv.Compare) bool {
	r, err := s.Txn(t.Context(), kv.If(fence).Then(kv.Put(b("fenced"), nil)))
	require.NoError(t, err)
	return r.Succeeded
}

func TestAStandbyStartsSoonAfterAFaultAndFencesTheFormerLeader(t *testing.T) {
	for name, fault := range map[string]struct {
		begin  func(*kvtest.Cluster, int)
		within time.Duration
	}{
		"crash":     {(*kvtest.Cluster).Crash, 500 * time.Millisecond},
		"partition": {(*kvtest.Cluster).Isolate, 3 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withStandbys(t, kvtest.Options{Seed: 1}, func(t *testing.T, c *standbys) {
				c.call(0, 1, 2)
				written := c.Store(0).Group().Applied()
				time.Sleep(time.Minute)
				require.Equal(t, written, c.Store(0).Group().Applied(), "an idle store has got entries")

				fault.begin(c.Cluster, 0)
				time.Sleep(fault.within)
				all := c.inTurns(2)
				next := c.Store(all[1].node)
				require.False(t, commitsWith(t, next, all[0].fence))
				require.True(t, commitsWith(t, next, all[1].fence))
			})
		})
	}
}

func TestAPlannedHandoverWaitsForTheFunctionAndItsLastWrite(t *testing.T) {
	change := func(changes ...kv.MemberChange) func(*standbys) error {
		return func(c *standbys) error { return c.Host(0).ChangeMembers(c.t.Context(), changes) }
	}
	replace := func(c *standbys) error {
		store := c.Store(1)
		_, err := store.ChangeMembers(c.t.Context(), []kv.MemberChange{{Kind: kv.DemoteMember, ID: "n3"}}, nil)
		require.NoError(c.t, err)
		learner := kv.MemberChange{Kind: kv.AddLearner, ID: "n3", Promote: true, Replaces: "n1"}
		_, err = store.ChangeMembers(c.t.Context(), []kv.MemberChange{learner}, nil)
		return err
	}
	for name, handOver := range map[string]func(*standbys) error{
		"transfer":       func(c *standbys) error { return c.Store(0).Transfer(c.t.Context(), "n2") },
		"drain":          func(c *standbys) error { return c.Host(0).Drain(c.t.Context()) },
		"close":          func(c *standbys) error { return c.Host(0).Close() },
		"removal":        change(kv.MemberChange{Kind: kv.RemoveMember, ID: "n1"}),
		"forced removal": change(kv.MemberChange{Kind: kv.RemoveMember, ID: "n1", Force: true}),
		"priority":       change(kv.MemberChange{Kind: kv.SetPriority, ID: "n2", Priority: 9}),
		"replacement":    replace,
	} {
		t.Run(name, func(t *testing.T) {
			withStandbys(t, kvtest.Options{}, func(t *testing.T, c *standbys) {
				c.stopping = func(ctx context.Context, s *kv.Store) {
					time.Sleep(1500 * time.Millisecond)
					r, err := s.Txn(ctx, kv.If(coord.Fence(ctx)).Then(kv.Put(b("last"), nil)))
					assert.NoError(t, err)
					assert.True(t, r.Succeeded)
				}
				c.call(0, 1, 2)
				require.NoError(t, handOver(c))
				time.Sleep(10 * time.Second)
				all := c.inTurns(2)
				require.NotZero(t, all[1].node)
				require.WithinDuration(t, all[0].ended, all[1].began, 200*time.Millisecond)
				last, err := c.Store(all[1].node).GetWith(t.Context(), b("last"), kv.GetOptions{Level: kv.Local})
				require.NoError(t, err)
				require.Less(t, last.Item.ModRevision, all[1].token)
			})
		})
	}
}

func TestAHandoverWaitsTwoSecondsForAFunctionThatDoesNotReturn(t *testing.T) {
	withStandbys(t, kvtest.Options{}, func(t *testing.T, c *standbys) {
		c.stopping = func(context.Context, *kv.Store) { time.Sleep(time.Minute) }
		c.call(0, 1)
		asked := time.Now()
		require.NoError(t, c.Store(0).Transfer(t.Context(), "n2"))
		time.Sleep(time.Second)
		all := c.activations()
		require.Len(t, all, 2)
		require.ErrorIs(t, context.Cause(all[0].ctx), coord.ErrLeadershipLost)
		require.WithinRange(t, all[1].began, asked.Add(2*time.Second), asked.Add(2200*time.Millisecond))
		require.False(t, commitsWith(t, c.Store(0), coord.Fence(all[0].ctx)))
		time.Sleep(time.Minute)
	})
}

func TestTheFunctionStartsAgainAfterAFailedHandover(t *testing.T) {
	withStandbys(t, kvtest.Options{}, func(t *testing.T, c *standbys) {
		c.call(0, 1, 2)
		c.Crash(1)
		require.ErrorIs(t, c.Store(0).Transfer(t.Context(), "n2"), node.ErrNotTransferred)
		time.Sleep(100 * time.Millisecond)
		require.Zero(t, c.inTurns(2)[1].node)
	})
}

func TestLeadershipGoesToTheOnlyCallerAndStays(t *testing.T) {
	withStandbys(t, kvtest.Options{}, func(t *testing.T, c *standbys) {
		time.Sleep(time.Minute) // The group stops its heartbeats.
		c.call(2)
		require.Equal(t, 2, c.inTurns(1)[0].node)

		require.NoError(t, c.Host(2).Drain(t.Context()))
		time.Sleep(time.Minute)
		require.Len(t, c.activations(), 1)
		c.Host(2).Undrain()
		time.Sleep(500 * time.Millisecond)
		c.inTurns(2)

		preferred := kv.MemberChange{Kind: kv.SetPriority, ID: "n1", Priority: 9}
		require.NoError(t, c.Host(2).ChangeMembers(t.Context(), []kv.MemberChange{preferred}))
		time.Sleep(time.Minute)
		c.inTurns(2)
	})
}

func TestALearnerLeadsOnlyAfterItsPromotion(t *testing.T) {
	withStandbys(t, kvtest.Options{}, func(t *testing.T, c *standbys) {
		require.NoError(t, c.Host(0).ChangeMembers(t.Context(), []kv.MemberChange{{Kind: kv.DemoteMember, ID: "n3"}}))
		c.call(2)
		time.Sleep(time.Minute)
		require.Empty(t, c.activations())
		require.NoError(t, c.Host(0).ChangeMembers(t.Context(), []kv.MemberChange{{Kind: kv.PromoteMember, ID: "n3"}}))
		time.Sleep(time.Second)
		c.inTurns(1)
	})
}

func TestLeadersAreSpreadOnlyOnceTheirCallsHaveEnded(t *testing.T) {
	withStandbys(t, kvtest.Options{Voters: 3}, func(t *testing.T, c *standbys) {
		names := []string{"a", "b", "c"}
		for _, name := range names {
			_, err := c.Host(0).CreateGroup(t.Context(), kv.NewGroup{Name: name})
			require.NoError(t, err)
		}
		time.Sleep(time.Second)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for _, name := range names {
			c.callOn(ctx, 1, name)
		}
		time.Sleep(2 * time.Minute)
		require.Len(t, c.activations(), len(names))
		for _, a := range c.activations() {
			require.NoError(t, a.ctx.Err())
		}
		cancel()
		time.Sleep(time.Minute)
		require.ElementsMatch(t, []int{0, 1, 2}, []int{c.LeaderOf("a"), c.LeaderOf("b"), c.LeaderOf("c")})
	})
}

func TestAStandbyTakesOverFromAFunctionThatReturnsOrPanics(t *testing.T) {
	withStandbys(t, kvtest.Options{}, func(t *testing.T, c *standbys) {
		var invalid *kv.InvalidError
		require.ErrorAs(t, c.Store(0).WhileLeading(t.Context(), nil), &invalid)
		require.Equal(t, "lead", invalid.Field)

		calls := 0
		require.PanicsWithValue(t, "third", func() {
			_ = c.Store(0).WhileLeading(t.Context(), func(context.Context, coord.Token) {
				if calls++; calls == 3 {
					c.call(1)
					panic("third")
				}
			})
		})
		time.Sleep(100 * time.Millisecond)
		require.Equal(t, 1, c.inTurns(1)[0].node)

		c.calls.Go(func() { _ = c.Store(2).WhileLeading(t.Context(), func(context.Context, coord.Token) {}) })
		require.NoError(t, c.Store(1).Transfer(t.Context(), "n3"))
		time.Sleep(time.Second)
		require.Equal(t, 1, c.inTurns(2)[1].node)
	})
}

func TestAFenceEndsWithItsFunctionAlthoughTheReplicaStillLeads(t *testing.T) {
	withStandbys(t, kvtest.Options{}, func(t *testing.T, c *standbys) {
		ctx, cancel := context.WithCancel(t.Context())
		result := c.callOn(ctx, 0, "kv")
		time.Sleep(time.Second)
		led := c.inTurns(1)[0].ctx
		require.True(t, commitsWith(t, c.Store(0), coord.Fence(led)))
		cancel()
		require.ErrorIs(t, <-result, context.Canceled)
		require.False(t, commitsWith(t, c.Store(0), coord.Fence(led)))
		require.Zero(t, c.Leader())
	})
}

func TestASecondCallOnAReplicaWaitsForTheFirst(t *testing.T) {
	withStandbys(t, kvtest.Options{}, func(t *testing.T, c *standbys) {
		ctx, cancel := context.WithCancel(t.Context())
		first := c.callOn(ctx, 0, "kv")
		second := c.callOn(t.Context(), 0, "kv")
		time.Sleep(time.Minute)
		c.inTurns(1)
		cancel()
		require.ErrorIs(t, <-first, context.Canceled)
		time.Sleep(100 * time.Millisecond)
		c.inTurns(2)
		c.Stop(0)
		require.ErrorIs(t, <-second, kv.ErrClosed)
	})
}

func TestARestoreFromAFileRestartsTheFunctionWithAHigherToken(t *testing.T) {
	var file bytes.Buffer
	var lost coord.Token
	withStandbys(t, kvtest.Options{}, func(t *testing.T, c *standbys) {
		_, err := c.Store(0).RaiseRevision(t.Context(), 1000)
		require.NoError(t, err)
		c.call(0)
		lost = c.inTurns(1)[0].token
		require.True(t, commitsWith(t, c.Store(0), c.inTurns(1)[0].fence))
		require.NoError(t, c.Store(0).Backup(t.Context(), &file))
	})
	withStandbys(t, kvtest.Options{}, func(t *testing.T, c *standbys) {
		time.Sleep(time.Hour) // Each bubble's clock starts at the same time.
		c.call(0)
		require.NoError(t, kv.Restore(t.Context(), c.Store(1), &file, kv.RestoreOptions{}))
		restored, err := c.Store(1).Get(t.Context(), b("fenced"))
		require.NoError(t, err)
		time.Sleep(time.Second)
		all := c.inTurns(len(c.activations()))
		require.Greater(t, all[len(all)-1].token, max(lost, restored.ModRevision))
		require.False(t, commitsWith(t, c.Store(1), all[0].fence))
	})
}

func TestAHandOverGoesStraightToTheOtherCaller(t *testing.T) {
	for standby := 1; standby <= 2; standby++ {
		withStandbys(t, kvtest.Options{}, func(t *testing.T, c *standbys) {
			c.call(0)
			c.call(standby)
			c.Host(0).HandOver(t.Context())
			time.Sleep(time.Minute)
			require.Equal(t, standby, c.inTurns(2)[1].node)
		})
	}
}

func TestEachLaterHandoverToTheOnlyCallerIsAsFastAsTheFirst(t *testing.T) {
	withStandbys(t, kvtest.Options{}, func(t *testing.T, c *standbys) {
		c.call(0)
		for n := 2; n < 10; n++ {
			require.NoError(t, c.Store(0).Transfer(t.Context(), "n2"))
			time.Sleep(500 * time.Millisecond)
			require.Equal(t, 0, c.inTurns(n)[n-1].node)
			time.Sleep(3 * time.Second)
		}
	})
}

func TestACallerTakesOverWhileTheGroupGoesQuiet(t *testing.T) {
	for idle := 9900 * time.Millisecond; idle < 10200*time.Millisecond; idle += 30 * time.Millisecond {
		withStandbys(t, kvtest.Options{}, func(t *testing.T, c *standbys) {
			require.NoError(t, c.Store(0).Transfer(t.Context(), "n1"))
			time.Sleep(idle)
			c.call(2)
			require.Equal(t, 2, c.inTurns(1)[0].node, "after %v", idle)
		})
	}
}

func TestTheFunctionRestartsOnlyIfItsFenceBreaks(t *testing.T) {
	withStandbys(t, kvtest.Options{}, func(t *testing.T, c *standbys) {
		store := c.Store(1)
		c.call(0)
		var file bytes.Buffer
		require.NoError(t, store.Backup(t.Context(), &file))
		_, err := store.Delete(t.Context(), c.inTurns(1)[0].fence.Key)
		require.NoError(t, err)
		time.Sleep(100 * time.Millisecond)
		c.inTurns(2)

		require.NoError(t, kv.Restore(t.Context(), store, &file, kv.RestoreOptions{}), "the store counts as empty")
		time.Sleep(time.Second)
		all := c.activations()
		require.False(t, commitsWith(t, store, all[0].fence))
		require.True(t, commitsWith(t, store, all[len(all)-1].fence))

		_, err = store.RaiseRevision(t.Context(), 0) // It discards the history.
		require.NoError(t, err)
		time.Sleep(time.Second)
		c.inTurns(len(all))
	})
}

func TestTheFunctionStartsOnceAQuotaHasRoomForItsKey(t *testing.T) {
	withStandbys(t, kvtest.Options{}, func(t *testing.T, c *standbys) {
		store := c.Store(0)
		_, err := store.Put(t.Context(), b("only"), nil)
		require.NoError(t, err)
		_, err = store.ChangeAccess(t.Context(), 0, access.SetQuota(access.Quota{MaxKeys: 1}))
		require.NoError(t, err)
		c.call(0)
		require.Empty(t, c.activations())
		_, err = store.Delete(t.Context(), b("only"))
		require.NoError(t, err)
		time.Sleep(2 * time.Second)
		c.inTurns(1)
	})
}

func TestTheCallEndsWithAReplacedStoreAndTokensRiseInTheNext(t *testing.T) {
	storage := archive.Dir(t.TempDir())
	archived := func(_ int, o *kv.HostOptions) { o.Archive = kv.ArchiveOptions{Storage: storage} }
	withStandbys(t, kvtest.Options{Voters: 3, Configure: archived}, func(t *testing.T, c *standbys) {
		_, err := c.Host(0).CreateGroup(t.Context(), kv.NewGroup{Name: "shard"})
		require.NoError(t, err)
		time.Sleep(time.Second)
		first, second := c.callOn(t.Context(), 0, "shard"), c.callOn(t.Context(), 1, "shard")
		time.Sleep(2 * time.Second)
		point := time.Now()
		time.Sleep(time.Second)
		before := c.activations()
		last := before[len(before)-1]
		require.NoError(t, c.Host(last.node).Store("shard").Transfer(t.Context(), c.ID(1-last.node)))

		_, err = c.Host(2).RestoreGroup(t.Context(), kv.GroupRestore{Name: "shard", Time: point, Replace: true})
		require.NoError(t, err)
		require.ErrorIs(t, <-first, node.ErrGroupDropped)
		require.ErrorIs(t, <-second, node.ErrGroupDropped)
		time.Sleep(time.Second)
		store := c.Host(2).Store("shard")
		require.False(t, commitsWith(t, store, coord.Fence(last.ctx)), "the restore has revived a fence")
		c.callOn(t.Context(), 2, "shard")
		time.Sleep(time.Second)
		c.inTurns(len(before) + 2)
		require.False(t, commitsWith(t, store, last.fence))
	})
}

func TestARolloutWithVotersNeverRunsTwoFunctions(t *testing.T) {
	withStandbys(t, kvtest.Options{Voters: 3}, func(t *testing.T, c *standbys) {
		c.stopping = func(context.Context, *kv.Store) { time.Sleep(time.Second) }
		c.call(0, 1, 2)
		c.call(c.AddReplicas(3)...)
		for i := range 3 {
			c.StopReplicas(i)
		}
		time.Sleep(time.Second)
		all := c.inTurns(len(c.activations()))
		require.GreaterOrEqual(t, all[len(all)-1].node, 3)
	})
}

func TestAMoveWaitsForTheFunctionAndEndsTheCall(t *testing.T) {
	withStandbys(t, kvtest.Options{Voters: 3}, func(t *testing.T, c *standbys) {
		c.stopping = func(context.Context, *kv.Store) { time.Sleep(time.Second) }
		spare := c.AddReplicas(1)[0]
		_, err := c.Host(0).CreateGroup(t.Context(), kv.NewGroup{Name: "shard", Nodes: []string{"n1", "n2", "n3"}})
		require.NoError(t, err)
		time.Sleep(time.Second)
		moved := c.callOn(t.Context(), 0, "shard")
		time.Sleep(time.Second)
		c.callOn(t.Context(), 1, "shard")

		to, _ := c.Store(0).Members().Configuration.Find(c.ID(spare))
		move := kv.MemberChange{Kind: kv.AddLearner, ID: to.ID, Address: to.Address, Promote: true, Replaces: "n1"}
		_, err = c.Host(1).Store("shard").ChangeMembers(t.Context(), []kv.MemberChange{move}, nil)
		require.NoError(t, err)
		time.Sleep(time.Minute)
		require.Equal(t, 1, c.inTurns(2)[1].node)
		require.Len(t, moved, 1)
		require.ErrorIs(t, <-moved, node.ErrGroupDropped)
	})
}
