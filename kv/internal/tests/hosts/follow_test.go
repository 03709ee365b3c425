package hosts_test

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/raft"
)

// complaints fails a test once for each distinct text, while it is armed.
type complaints struct {
	t     *testing.T
	armed atomic.Bool
	seen  sync.Map
}

func (c *complaints) add(text string) {
	if !c.armed.Load() {
		return
	}
	if _, repeated := c.seen.LoadOrStore(text, true); !repeated {
		c.t.Error(text)
	}
}

func (c *complaints) Write(line []byte) (int, error) {
	c.add(string(line))
	return len(line), nil
}

func (c *complaints) probe(h *kv.Host) {
	if err := h.Ready(); err != nil {
		c.add("not ready: " + err.Error())
	}
	if err := h.Readable(); err != nil {
		c.add("not readable: " + err.Error())
	}
	for _, p := range h.Problems() {
		c.add(p.Code + ": " + p.Cause)
	}
}

// slowPuts makes a backup last long enough for stores to move during it.
type slowPuts struct{ archive.Storage }

func (s slowPuts) Put(ctx context.Context, name string, data []byte) error {
	time.Sleep(100 * time.Millisecond)
	return s.Storage.Put(ctx, name, data)
}

const movedStores = 8

// watchedMoves is a cluster with an archive, whose placed stores are written to while its nodes are probed.
type watchedMoves struct {
	*kvtest.Cluster
	complaints
	load sync.WaitGroup
}

func newWatchedMoves(t *testing.T, nodes, voters int) *watchedMoves {
	c := &watchedMoves{complaints: complaints{t: t}}
	storage := slowPuts{archive.Dir(t.TempDir())}
	configure := func(_ int, opts *kv.HostOptions) {
		opts.Archive.Storage = storage
		opts.Archive.Interval = time.Second
		opts.Node.Logger = slog.New(slog.NewTextHandler(c, &slog.HandlerOptions{Level: slog.LevelWarn}))
	}
	c.Cluster = kvtest.NewWith(t, nodes, kvtest.Options{
		Voters: voters, Latency: 10 * time.Millisecond, Configure: configure,
	})
	for s := range movedStores {
		_, err := c.Host(0).CreateGroup(t.Context(), kv.NewGroup{Name: fmt.Sprint("tenant-", s), Replicas: 3})
		require.NoError(t, err)
	}
	time.Sleep(10 * time.Second)
	c.armed.Store(true)
	t.Cleanup(func() {
		c.load.Wait()
		c.armed.Store(false)
	})
	for i := range nodes {
		c.watch(t.Context(), c.Host(i))
	}
	return c
}

func (c *watchedMoves) watch(ctx context.Context, h *kv.Host) {
	c.load.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			c.probe(h)
		}
	})
	c.load.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(time.Second) {
			for _, g := range h.Groups() {
				if g.Store != nil && g.Group.Role().Ready {
					_, _ = g.Store.Put(ctx, []byte("k"), nil) // The handle ends with its replica.
				}
			}
		}
	})
}

func TestMovesToNewNodesRaiseNoAlarm(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newWatchedMoves(t, 3, 3)
		for range 2 {
			added := c.Host(c.AddReplicas(1)[0])
			c.watch(t.Context(), added)
			time.Sleep(15 * time.Second)
			require.GreaterOrEqual(t, len(added.Groups())-len(added.Options().Groups), movedStores/2)
		}
	})
}

func TestMovesByAnOperatorRaiseNoAlarm(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const nodes = 4
		c := newWatchedMoves(t, nodes, 0)
		for move := range nodes * movedStores {
			name := fmt.Sprint("tenant-", move%movedStores)
			to := 0
			for c.Host(to).Store(name) != nil {
				to++
			}
			from, stays := (to+1)%nodes, (to+2)%nodes
			member, _ := c.Store(to).Members().Configuration.Member(c.ID(to))
			_, err := c.Host(stays).Store(name).ChangeMembers(t.Context(), []kv.MemberChange{
				{Kind: raft.AddLearner, ID: c.ID(to), Address: member.Address, Promote: true, Replaces: c.ID(from)},
			}, nil)
			require.NoError(t, err)
			hasMoved := func() bool { return c.Host(from).Store(name) == nil && c.Host(to).Store(name) != nil }
			require.Eventually(t, hasMoved, time.Minute, 50*time.Millisecond)
		}
		time.Sleep(10 * time.Second) // Lasting problems are logged by then.
	})
}
