package conformance_test

import (
	"context"
	"fmt"
	"net"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/table"
	"github.com/ledgerkv/ledgerkv/node"
)

// These tests deploy whole hosts with automatic membership.

// handOverBound is how long Close may wait for its votes to move.
const handOverBound = 5 * time.Second

func within(t *testing.T, limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	return ctx
}

// votersOf returns the nodes that vote in a group, as one node sees it.
func votersOf(c *kvtest.Cluster, viewer int, group string) (voters []int) {
	members := c.Host(viewer).Group(group).Members().Configuration
	for i := range c.Size() {
		if members.IsVoter(c.Host(i).Node().ID()) {
			voters = append(voters, i)
		}
	}
	return voters
}

// switchAll replaces all replicas at once, and returns the new ones.
func switchAll(c *kvtest.Cluster) []int {
	blue := c.Replicas()
	green := c.AddReplicas(len(blue))
	c.StopReplicas(blue...)
	return green
}

// rollAll replaces the replicas one by one.
func rollAll(c *kvtest.Cluster) {
	for _, old := range c.Replicas() {
		c.AddReplicas(1)
		c.StopReplicas(old)
	}
}

// awaitForgotten waits until the cluster has only the nodes of the deployment.
func awaitForgotten(t *testing.T, c *kvtest.Cluster) {
	t.Helper()
	replicas := c.Replicas()
	require.Eventually(t, func() bool {
		return len(c.Host(replicas[0]).Group("kv").Members().Configuration.Members) == len(replicas)
	}, 15*time.Minute, time.Second)
	time.Sleep(10 * time.Second)
}

// slowTicks makes the minutes until a node is forgotten cheap.
func slowTicks(_ int, opts *kv.HostOptions) {
	opts.Node.TickInterval = 75 * time.Millisecond
	// A node shortens its ticks unless the timeout is more than four of them.
	opts.Node.ElectionTimeout = tier.Pick(310*time.Millisecond, 300*time.Millisecond)
}

// fewerTicks makes waiting cheaper in the short form. The interval divides the default Raft timers.
func fewerTicks(_ int, opts *kv.HostOptions) {
	opts.Node.TickInterval = tier.Pick(25*time.Millisecond, 0)
}

func increment(ctx context.Context, db kv.DB) error {
	return kv.Update(ctx, db, func(tx *kv.Tx) error {
		item, _ := tx.Get([]byte("count")) // Any other error than a missing key fails the Update.
		count, _ := strconv.Atoi(string(item.Value))
		tx.Put([]byte("count"), []byte(strconv.Itoa(count+1)))
		return nil
	})
}

func TestAllVotersCanCloseAtOnce(t *testing.T) {
	for _, stopped := range []int{3, 7} {
		synctest.Test(t, func(t *testing.T) {
			c := kvtest.NewWith(t, stopped+3, kvtest.Options{Voters: 3})
			old, remaining := c.Replicas()[:stopped], c.Replicas()[stopped:]
			require.Equal(t, []int{0, 1, 2}, votersOf(c, 0, "kv"))

			const updates = 100
			var writers sync.WaitGroup
			for _, i := range remaining {
				writers.Go(func() {
					for range updates {
						assert.NoError(t, increment(within(t, 2*time.Second), c.Store(i)))
					}
				})
			}
			time.Sleep(50 * time.Millisecond)
			began := time.Now()
			c.StopReplicas(old...)
			assert.Less(t, time.Since(began), handOverBound)
			writers.Wait()

			for _, group := range []string{"kv", "log"} {
				require.Equal(t, remaining, votersOf(c, c.LeaderOf(group), group))
			}
			count, err := c.Store(remaining[0]).Get(t.Context(), []byte("count"))
			require.NoError(t, err)
			require.Equal(t, strconv.Itoa(updates*len(remaining)), string(count.Value))
			_, err = c.Host(remaining[0]).CreateGroup(within(t, 5*time.Second), kv.NewGroup{Name: "later"})
			require.NoError(t, err, "the catalog has moved too")
		})
	}
}

func TestHundredsOfGroupsAreHandedOverWithinTheBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Voters: 3, Configure: func(_ int, opts *kv.HostOptions) {
			for id := len(opts.Groups) + 1; id <= 200; id++ {
				g := kv.LogGroup(node.GroupID(id), fmt.Sprint("log-", id))
				g.SegmentSize = 1 << 16
				opts.Groups = append(opts.Groups, g)
			}
		}})
		green := c.AddReplicas(3)
		time.Sleep(5 * time.Second) // Idle groups go quiet.
		began := time.Now()
		c.StopReplicas(0, 1, 2)
		require.Less(t, time.Since(began), handOverBound)
		ctx := within(t, 5*time.Second)
		for _, g := range c.Host(green[0]).Groups()[1:] {
			_, err := c.Host(green[0]).Log(g.Name).Append(ctx, []byte("entry"))
			require.NoError(t, err, g.Name)
			require.Equal(t, green, votersOf(c, green[0], g.Name), g.Name)
		}
	})
}

func TestSparesServeLikeVoters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Voters: 3, Configure: fewerTicks})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		var consumers sync.WaitGroup
		defer consumers.Wait()
		defer cancel()
		_, err := c.Store(0).Stream("orders").Append(ctx, []byte("before"))
		require.NoError(t, err)
		spares := c.AddReplicas(3)
		one, other := c.Store(spares[0]), c.Store(spares[1])

		billed := table.New[string, uint64]("billed")
		consumers.Go(func() {
			_ = stream.Consume(ctx, one, "orders", "billing", func(tx *kv.Tx, m stream.Message) error {
				tx.Put([]byte("last"), m.Body)
				return billed.Create(tx, string(m.Body), m.Offset)
			})
		})
		watched := make(chan string, 8)
		consumers.Go(func() {
			for batch, err := range other.Watch(ctx, kv.WatchOptions{Prefix: []byte("last"), Revision: 1}) {
				if err != nil {
					return
				}
				for _, e := range batch.Events {
					watched <- string(e.Item.Value)
				}
			}
		})
		requireBilled := func(order string, offset uint64) {
			select {
			case last := <-watched:
				require.Equal(t, order, last)
			case <-ctx.Done():
				require.Fail(t, "not billed", order)
			}
			row, err := billed.On(other).Get(ctx, order)
			require.NoError(t, err)
			require.Equal(t, offset, row)
		}
		newMutex := func(store *kv.Store) *coord.Mutex {
			session, err := coord.NewSession(ctx, store, coord.SessionOptions{})
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, session.Close(context.Background())) })
			return coord.NewMutex(session, "lock")
		}
		holder, waiter := newMutex(one), newMutex(other)
		_, err = holder.Lock(ctx)
		require.NoError(t, err)
		requireBilled("before", 0)
		require.Equal(t, []int{0, 1, 2}, votersOf(c, 0, "kv"))

		// All of it continues while the spares become voters.
		for i, order := range []string{"as a spare", "as a voter"} {
			_, err = other.Stream("orders").Append(ctx, []byte(order))
			require.NoError(t, err)
			requireBilled(order, uint64(i+1))
			time.Sleep(20 * time.Second)
			_, locked, err := waiter.TryLock(ctx)
			require.NoError(t, err)
			require.False(t, locked)
			c.StopReplicas(0, 1, 2)
		}
		require.NoError(t, holder.Unlock(ctx))
		_, err = waiter.Lock(ctx)
		require.NoError(t, err)
	})
}

func TestTheArchiveFollowsReplacedNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		configure := func(i int, opts *kv.HostOptions) {
			smallLogs(i, opts)
			fewerTicks(i, opts)
		}
		b := newBackupTest(t, 3, kvtest.Options{Voters: 3, Configure: configure}, &kv.ArchiveOptions{})
		var last kv.Index
		for generation := range 3 {
			if generation == 1 {
				rollAll(b.Cluster)
			} else {
				switchAll(b.Cluster)
			}
			last = b.write(b.Replicas()[0], fmt.Sprint(generation), 40, 8000)
			time.Sleep(12 * time.Second)
			b.requireRestored(40*(generation+1), last)
		}
		// Two founders may both make a first backup, which leaves an earlier range that the last one overlaps.
		ranges := b.ranges(0)
		whole := ranges[len(ranges)-1]
		require.Zero(t, whole.FirstRevision, "one range has all writes")
		require.LessOrEqual(t, whole.FirstIndex, ranges[0].LastIndex, "the archive has no gap")
		time.Sleep(20 * time.Second)
		active := 0.0
		for _, i := range b.Replicas() {
			active += b.metric(i, "active")
			require.Zero(t, b.metric(i, "gaps_total"))
			require.NotZero(t, b.Host(i).Group("kv").Ledger().BaseID(), "absent nodes hold back no log")
		}
		require.Equal(t, 1.0, active)
	})
}

func TestNewReplicasRestoreTheArchiveOfReplacedOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackupTest(t, 3, kvtest.Options{Voters: 3}, &kv.ArchiveOptions{RestoreIfEmpty: true})
		b.write(switchAll(b.Cluster)[0], "key", 5, 10)
		b.StopReplicas(b.Replicas()...)
		restored := b.AddReplicas(3)
		b.write(restored[0], "later", 1, 10)
		all, err := b.Store(switchAll(b.Cluster)[0]).Range(within(t, 5*time.Second), kv.RangeOptions{})
		require.NoError(t, err)
		require.Len(t, all.Items, 6)
	})
}

func TestAbsentNodesHoldBackNoBackup(t *testing.T) {
	for _, remote := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			b := newBackupTest(t, 3, kvtest.Options{Voters: 3}, nil)
			switchAll(b.Cluster)
			i := switchAll(b.Cluster)[0]
			last := b.write(i, "key", 5, 10)
			backUp := b.Host(i).Backup
			if remote {
				backUp = b.ClientWith(client.Options{Dial: dialDeployment(b.Cluster)}).Backup
			}
			// A client dials all absent nodes at once, so together they cost one DialTimeout.
			_, err := backUp(within(t, 3*time.Second), b.archive, archive.BackupOptions{})
			require.NoError(t, err)
			b.requireRestored(5, last)
		})
	}
}

func TestUsersOutliveTheirNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Voters: 3})
		_, err := c.Store(0).ChangeAccess(t.Context(), 0,
			access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}),
			access.SetToken(access.Token{Hash: access.HashToken("token"), User: "root"}))
		require.NoError(t, err)
		root := c.ClientWith(client.Options{Token: "token"})
		require.NoError(t, increment(t.Context(), root))
		for _, i := range switchAll(c) {
			endpoints := []string{c.Address(i)}
			_, err := c.ClientWith(client.Options{Endpoints: endpoints}).Get(t.Context(), []byte("count"))
			require.ErrorIs(t, err, client.ErrDenied)
			require.NoError(t, increment(t.Context(), c.ClientWith(client.Options{Endpoints: endpoints, Token: "token"})))
		}
		require.NoError(t, increment(within(t, 10*time.Second), root))
	})
}

func TestHistorySettingsFollowReplacedNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keep := -time.Hour // for ever
		c := kvtest.NewWith(t, 3, kvtest.Options{Voters: 3, Configure: func(i int, opts *kv.HostOptions) {
			slowTicks(i, opts)
			opts.Groups[0].KeepHistory = keep
		}})
		compacted := func() bool {
			status, err := c.Store(c.Replicas()[0]).Status(t.Context())
			require.NoError(t, err)
			return status.Compacted > 1
		}
		for range 3 {
			require.NoError(t, increment(t.Context(), c.Store(0)))
		}
		// The largest setting applies while its node runs, even as a spare.
		keep = 5 * time.Second
		green := c.AddReplicas(3)
		keep = -time.Hour
		c.StopReplicas(0, 1, 2)
		spare := c.Add()
		awaitForgotten(t, c)
		require.Equal(t, green, votersOf(c, green[0], "kv"))
		require.False(t, compacted())

		c.StopReplicas(spare)
		awaitForgotten(t, c)
		require.Eventually(t, compacted, 2*time.Minute, time.Second)
	})
}

const deploymentName = "orders.internal:7411"

// dialDeployment returns a Dial function on whose network deploymentName resolves to the replicas, and the addresses
// of former replicas are silent.
func dialDeployment(c *kvtest.Cluster) func(context.Context, string) (net.Conn, error) {
	link := c.Link()
	return func(ctx context.Context, address string) (net.Conn, error) {
		for _, i := range c.Replicas() {
			if address == deploymentName || address == c.Address(i) {
				return link.Dial(ctx, c.Address(i))
			}
		}
		<-ctx.Done()
		return nil, ctx.Err()
	}
}

func TestAClientFollowsReplacedNodes(t *testing.T) {
	for _, endpoints := range [][]string{{deploymentName}, {"n1:7411", "n2:7411", "n3:7411"}} {
		for _, idle := range []bool{false, true} {
			t.Run(fmt.Sprint(endpoints[0], " idle ", idle), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { testClientFollows(t, endpoints, idle) })
			})
		}
	}
}

func testClientFollows(t *testing.T, endpoints []string, idle bool) {
	c := kvtest.NewWith(t, 3, kvtest.Options{Voters: 3, Configure: fewerTicks})
	remote := c.ClientWith(client.Options{Endpoints: endpoints, Dial: dialDeployment(c)})
	// The limit allows for dialing the three nodes that have just left, but not for all earlier ones.
	update := func() { require.NoError(t, increment(within(t, 8*time.Second), remote)) }
	update()
	for generation := range 4 {
		if generation%2 == 0 {
			switchAll(c)
		} else {
			rollAll(c)
		}
		time.Sleep(3 * time.Second)
		if !idle {
			update()
		}
	}
	update()

	// Without a leader, the client goes through its endpoints.
	for range 3 {
		leader := c.Leader()
		c.Crash(leader)
		time.Sleep(100 * time.Millisecond)
		update()
		c.Restart(leader)
		time.Sleep(3 * time.Second)
	}
}

func TestMetricsAndStatusNameOnlyCurrentNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 3, kvtest.Options{Voters: 3, Configure: slowTicks})
		named := func() []string {
			page := httptest.NewRecorder()
			c.Host(0).Handler().ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
			return slices.Compact(slices.Sorted(slices.Values(
				regexp.MustCompile(`\bn[0-9]+\b`).FindAllString(page.Body.String(), -1))))
		}
		const waitingToBeForgotten, batch = 16, 4
		remote := c.ClientWith(client.Options{Dial: dialDeployment(c)})
		for range tier.Pick(5, 250) {
			added := c.AddReplicas(batch)
			_, err := remote.Status(t.Context()) // It learns their endpoints.
			require.NoError(t, err)
			c.StopReplicas(added...)
			time.Sleep(time.Second)
		}
		time.Sleep(80 * time.Second) // A forgotten node keeps its series for a minute.
		require.LessOrEqual(t, len(named()), 3+waitingToBeForgotten)
		awaitForgotten(t, c)
		time.Sleep(time.Minute)
		require.Subset(t, []string{"n1", "n2", "n3"}, named())
		require.Contains(t, named(), "n2")

		require.NoError(t, increment(t.Context(), remote))
		nodes, err := remote.Status(t.Context())
		require.NoError(t, err)
		require.Len(t, nodes, 3)
	})
}
