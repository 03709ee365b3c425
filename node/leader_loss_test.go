package node_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// isolate silently drops the frames from and to a node.
func (c *testCluster) isolate(id raft.NodeID) {
	for _, p := range c.peers {
		c.network.Cut(id, p.ID)
		c.network.Cut(p.ID, id)
	}
}

// outcomeLimit is the default time to notice a lost leader, plus five election timeouts.
const outcomeLimit = 4 * time.Second

// requireUncertainSoon runs the calls together, without a deadline, and expects each to end as uncertain by itself.
func requireUncertainSoon(t *testing.T, limit time.Duration, calls map[string]func(context.Context) error) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer time.AfterFunc(limit, cancel).Stop()
	ended := map[string]chan error{}
	for name, call := range calls {
		done := make(chan error, 1)
		ended[name] = done
		go func() { done <- call(ctx) }()
	}
	for name, done := range ended {
		err := <-done
		require.ErrorIs(t, err, node.ErrUncertain, name)
		require.NotErrorIs(t, err, context.Canceled, name)
		require.NotErrorIs(t, err, node.ErrNotLeader, name)
	}
}

// writesOf returns a call for each kind of write to a log.
func writesOf(g *node.Group) map[string]func(context.Context) error {
	appending := func(ack node.Ack, bodies ...[]byte) func(context.Context) error {
		return func(ctx context.Context) error {
			_, err := g.Append(ctx, node.AppendOptions{Ack: ack, Forward: true}, bodies...)
			return err
		}
	}
	return map[string]func(context.Context) error{
		"entry": appending(node.AckQuorum, []byte("a")),
		"batch": appending(node.AckQuorum, []byte("b"), []byte("c")),
		"all":   appending(node.AckAll, []byte("d")),
		"trim":  func(ctx context.Context) error { return g.Trim(ctx, 2) },
		"members": func(ctx context.Context) error {
			change := node.MemberChange{Kind: node.RemoveMember, ID: "n3", Force: true}
			_, err := g.ChangeMembers(ctx, []node.MemberChange{change}, nil)
			return err
		},
	}
}

func TestWritesEndSoonAfterTheirLeaderIsLost(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name       string
		at, cutOff raft.NodeID
		idle       time.Duration
		limit      time.Duration
	}{
		{"at a cut-off leader", "n1", "n1", 0, outcomeLimit},
		{"at the cut-off leader of a quiet group", "n1", "n1", 15 * time.Second, outcomeLimit},
		{"at a cut-off follower", "n2", "n2", 0, outcomeLimit},
		{"forwarded to a cut-off leader", "n2", "n1", 0, 2 * time.Second},
		{"forwarded to the cut-off leader of a quiet group", "n2", "n1", 15 * time.Second, 2 * time.Second},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, _ := ledByFirst(t, 3)
				time.Sleep(time.Second + tc.idle)
				c.isolate(tc.cutOff)
				writes := writesOf(c.nodes[tc.at].Group("log"))
				entry := writes["entry"]
				writes["a port's, with a deadline"] = func(ctx context.Context) error {
					ctx, cancel := context.WithTimeout(context.WithValue(ctx, outcome.PortKey{}, true), time.Minute)
					defer cancel()
					return entry(ctx)
				}
				requireUncertainSoon(t, tc.limit, writes)
			})
		})
	}
}

func TestWritesWithADeadlineOutlastAnOutage(t *testing.T) {
	t.Parallel()
	for _, at := range []raft.NodeID{"n1", "n2"} { // The leader, and a follower that still reaches it.
		synctest.Test(t, func(t *testing.T) {
			c, _ := ledByFirst(t, 5)
			time.Sleep(time.Second)
			for _, id := range []raft.NodeID{"n3", "n4", "n5"} {
				c.isolate(id)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			g := c.nodes[at].Group("log")
			receipt, err := g.Append(ctx, node.AppendOptions{Async: true, Forward: true}, []byte("async"))
			require.NoError(t, err)
			ended := map[string]chan error{}
			for name, write := range writesOf(g) {
				done := make(chan error, 1)
				ended[name] = done
				go func() { done <- write(ctx) }()
			}
			time.Sleep(2 * outcomeLimit)
			c.stop("n3") // The next leader then has the entries.
			c.network.HealAll()
			require.NoError(t, receipt.Wait(ctx))
			for name, done := range ended {
				require.NoError(t, <-done, "%s at %s", name, at)
			}
		})
	}
}

func TestAnUncertainAppendEndsItsSequenceAndMayStillCommit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, g := ledByFirst(t, 3)
		c.stop("n3")
		c.network.Cut("n2", "n1") // n2 gets the entry, so any later leader has it.
		index := g.Committed() + 1
		s := g.NewSequence(node.AppendOptions{})
		receipt, err := s.Append(t.Context(), []byte("kept"))
		require.NoError(t, err)
		requireUncertainSoon(t, outcomeLimit, map[string]func(context.Context) error{"append": receipt.Wait})

		c.network.HealAll()
		c.propose("log", "later")
		c.caughtUp("log")
		record, err := g.Record(index)
		require.NoError(t, err)
		require.Equal(t, "kept", string(record.Body))
		_, err = s.Append(t.Context(), []byte("next"))
		require.ErrorIs(t, err, node.ErrSequenceBroken)
	})
}
