package replica_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestThreeNodesSurviveTheirLeader(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.StoreGroup(), clustertest.LogGroup())
		c.StartAll()
		want := []string{}
		for round := range 3 {
			for i := range 10 {
				body := fmt.Sprintf("r%d-%d", round, i)
				c.Propose("kv", body)
				c.Propose("log", body)
				want = append(want, body)
			}
			var down raft.NodeID
			for id, n := range c.Nodes {
				if n.Group("kv").Role().Role == raft.Leader {
					down = id
				}
			}
			c.Stop(down)
			c.Propose("kv", fmt.Sprintf("r%d-without", round))
			want = append(want, fmt.Sprintf("r%d-without", round))
			c.Start(down)
		}
		c.CaughtUp("kv")
		c.CaughtUp("log")
		for _, n := range c.Nodes {
			require.Equal(t, want, n.Group("kv").Machine().(*clustertest.Tally).All())
		}
		equalLogs(c, "kv")
		equalLogs(c, "log")
	})
}

// equalLogs demands the same bytes at the same positions on all running nodes.
func equalLogs(c *clustertest.Cluster, group string) {
	c.T.Helper()
	reference := c.Nodes["n1"].Group(group).Ledger()
	for i := reference.Base().ID.Index + 1; i <= reference.Last().Index; i++ {
		want, err := reference.Record(i)
		require.NoError(c.T, err)
		for id, n := range c.Nodes {
			got, err := n.Group(group).Ledger().Record(i)
			require.NoError(c.T, err)
			require.Equal(c.T, want.Position, got.Position, "%s, entry %d", id, i)
			require.True(c.T, bytes.Equal(want.Raw, got.Raw), "%s, entry %d", id, i)
		}
	}
}

func TestFailedFlushStopsTheReplica(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.StoreGroup(), clustertest.LogGroup())
		c.StartAll()
		// A segment that was ever flushed together with another group's is flushed through the journal,
		// where the fault would miss it. So let the other group settle, and move to a new segment.
		c.Propose("log", "before")
		c.CaughtUp("log")
		for range 7 {
			c.Propose("kv", strings.Repeat("x", 10<<10))
		}
		c.CaughtUp("kv")
		leader := c.Leader("kv")
		id := leader.Role().Leader
		c.Disks[id].Inject(disk.Fault{Ops: []disk.OpKind{disk.OpDatasync},
			Path: "data/groups/0000000000000001/ledger-*/*.seg", Count: 1})
		_, err := leader.Append(clustertest.Context(t), replica.AppendOptions{}, []byte("during"))
		if err != nil { // the others may have committed it before the flush failed
			require.ErrorIs(t, err, config.ErrUncertain)
		}
		s := leader.Role()
		for s.Err == nil {
			s, err = leader.AwaitRole(clustertest.Context(t), s.Seq)
			require.NoError(t, err)
		}
		var failed *model.FailedError
		require.ErrorAs(t, s.Err, &failed)
		require.ErrorIs(t, s.Err, disk.ErrIO)
		_, err = leader.Append(clustertest.Context(t), replica.AppendOptions{}, []byte("after"))
		require.ErrorAs(t, err, &failed)

		// The others go on without it, and the other group on the same node is not touched.
		stopped := c.Nodes[id]
		delete(c.Nodes, id)
		c.Propose("kv", "elsewhere")
		require.NoError(t, stopped.Group("log").Role().Err)
		require.NoError(t, stopped.Close())
		n := c.Start(id)
		c.CaughtUp("kv")
		require.Contains(t, n.Group("kv").Machine().(*clustertest.Tally).All(), "elsewhere")
		equalLogs(c, "kv")
	})
}

func TestFullDiskRefusesWritesAndRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 1, clustertest.StoreGroup())
		c.StartAll()
		g := c.Leader("kv")
		c.Propose("kv", "before")
		d := c.Disks["n1"]
		d.SetCapacity(d.Used() + 1<<16)
		body := bytes.Repeat([]byte("x"), 4000)
		// A proposal that was accepted before the full disk was detected waits for space, and its
		// caller learns in time that the outcome is unknown. Later proposals are refused.
		attempt := func() error {
			ctx, cancel := context.WithTimeout(clustertest.Context(t), 500*time.Millisecond)
			defer cancel()
			_, err := g.Append(ctx, replica.AppendOptions{}, body)
			return err
		}
		err := attempt()
		for n := 0; n < 1000 && !errors.Is(err, config.ErrDiskFull); n++ {
			if err != nil {
				require.ErrorIs(t, err, config.ErrUncertain)
			}
			err = attempt()
		}
		require.ErrorIs(t, err, config.ErrDiskFull)
		_, err = g.Read(clustertest.Context(t))
		require.NoError(t, err, "reads go on while the disk is full")
		require.NoError(t, g.Role().Err)

		d.SetCapacity(0)
		ctx := clustertest.Context(t)
		for err = attempt(); err != nil; err = attempt() {
			require.NoError(t, ctx.Err(), "writes are still refused: %v", err)
			require.True(t, errors.Is(err, config.ErrDiskFull) || errors.Is(err, config.ErrUncertain), "%v", err)
			time.Sleep(10 * time.Millisecond)
		}
	})
}

func TestQueueIsBounded(t *testing.T) {
	g := clustertest.LogGroup()
	g.QueueBytes = 1 << 10
	c := clustertest.New(t, 1, g)
	c.StartAll()
	group := c.Leader("log")
	body := bytes.Repeat([]byte("x"), 600)
	var waits []*request.Pending
	busy := 0
	for range 10_000 {
		p, err := startAppend(group, replica.AppendOptions{}, body)
		if errors.Is(err, config.ErrBusy) {
			busy++
			continue
		}
		require.NoError(t, err)
		waits = append(waits, p)
	}
	require.NotZero(t, busy)
	for _, p := range waits {
		_, err := p.Wait(clustertest.Context(t))
		require.NoError(t, err)
	}
}

func TestCloseAnswersWhoWaits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := clustertest.New(t, 3, clustertest.StoreGroup())
		c.StartAll()
		leader := c.Leader("kv")
		id := leader.Role().Leader
		for _, p := range c.Peers {
			if p.ID != id {
				c.Network.Cut(id, p.ID)
				c.Network.Cut(p.ID, id)
			}
		}
		p, err := startAppend(leader, replica.AppendOptions{}, []byte("x"))
		require.NoError(t, err)
		c.Stop(id)
		_, err = p.Wait(clustertest.Context(t))
		require.True(t, errors.Is(err, config.ErrUncertain) || errors.Is(err, config.ErrClosed), "%v", err)
		_, err = leader.Append(clustertest.Context(t), replica.AppendOptions{}, []byte("y"))
		require.Error(t, err)
	})
}

func TestFollowerReturnsThroughAnImage(t *testing.T) {
	t.Parallel()
	kv := clustertest.StoreGroup()
	kv.ImageEveryEntries, kv.KeepBytes = 50, 1
	log := clustertest.LogGroup()
	log.KeepBytes = 1 << 16
	c := clustertest.New(t, 3, kv, log)
	c.StartAll()
	c.Propose("kv", "first")
	c.Propose("log", "first")
	c.CaughtUp("kv")
	c.CaughtUp("log")
	away := raft.NodeID("n1")
	if c.Leader("kv").Role().Leader == away {
		away = "n2"
	}
	lastKV, lastLog := c.Nodes[away].Group("kv").Ledger().Last().Index, c.Nodes[away].Group("log").Ledger().Last().Index
	c.Stop(away)
	body := string(bytes.Repeat([]byte("x"), 3000))
	ctx := clustertest.Context(t)
	for c.Leader("kv").Ledger().Base().ID.Index <= lastKV || c.Leader("log").Ledger().Base().ID.Index <= lastLog {
		require.NoError(t, ctx.Err())
		c.Propose("kv", body)
		c.Propose("log", body)
	}
	n := c.Start(away)
	c.CaughtUp("kv")
	c.CaughtUp("log")
	require.Greater(t, n.Group("kv").Ledger().Base().ID.Index, lastKV)
	require.Equal(t, c.Leader("kv").Machine().(*clustertest.Tally).All(),
		n.Group("kv").Machine().(*clustertest.Tally).All())
	_, err := n.Group("log").Record(1)
	var compacted *ledger.CompactedError
	require.ErrorAs(t, err, &compacted)

	// The state from the snapshot also survives a restart.
	c.Stop(away)
	n = c.Start(away)
	c.Propose("kv", "last")
	c.CaughtUp("kv")
	require.Equal(t, c.Leader("kv").Machine().(*clustertest.Tally).All(),
		n.Group("kv").Machine().(*clustertest.Tally).All())
}

// manualClock is the system's, but that time may be passed over.
type manualClock struct {
	start  time.Time
	passed atomic.Int64
}

func (c *manualClock) Monotonic() raft.Monotonic {
	return raft.Monotonic(int64(time.Since(c.start)) + c.passed.Load())
}

func (c *manualClock) Wall() int64 { return time.Now().UnixNano() }

func TestLogIsRemovedByAge(t *testing.T) {
	g := clustertest.LogGroup()
	g.KeepFor = time.Hour
	g.KeepBytes = 1 // so that only whole segments go
	c := clustertest.New(t, 1, g)
	clock := &manualClock{start: time.Now()}
	o := c.Options("n1")
	o.Clock = clock
	n, err := instance.Open(o)
	require.NoError(t, err)
	c.Nodes["n1"] = n
	_, err = n.OpenGroup(g)
	require.NoError(t, err)
	body := string(bytes.Repeat([]byte("x"), 8000))
	for range 20 { // more than two segments
		c.Propose("log", body)
	}
	group := c.Leader("log")
	require.Zero(t, group.Ledger().Base().ID.Index, "nothing is an hour old yet")
	for ctx := clustertest.Context(t); group.Ledger().Base().ID.Index == 0; {
		require.NoError(t, ctx.Err())
		clock.passed.Add(int64(time.Minute))
		c.Propose("log", "young")
	}
	_, err = group.Record(1)
	var compacted *ledger.CompactedError
	require.ErrorAs(t, err, &compacted)
	require.Equal(t, group.Ledger().Base().ID.Index+1, compacted.FirstIndex)
}
