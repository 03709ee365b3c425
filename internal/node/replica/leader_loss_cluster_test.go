package replica_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// writesOf returns a call for each kind of write to a log.
func writesOf(g *replica.Group) map[string]func(context.Context) error {
	appending := func(ack model.Ack, bodies ...[]byte) func(context.Context) error {
		return func(ctx context.Context) error {
			_, err := g.Append(ctx, replica.AppendOptions{Ack: ack, Forward: true}, bodies...)
			return err
		}
	}
	return map[string]func(context.Context) error{
		"entry": appending(model.AckQuorum, []byte("a")),
		"batch": appending(model.AckQuorum, []byte("b"), []byte("c")),
		"all":   appending(model.AckAll, []byte("d")),
		"trim":  func(ctx context.Context) error { return g.Trim(ctx, 2) },
		"members": func(ctx context.Context) error {
			change := raft.MemberChange{Kind: raft.RemoveMember, ID: "n3", Force: true}
			_, err := g.ChangeMembers(ctx, []raft.MemberChange{change}, nil)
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
		{"at a cut-off leader", "n1", "n1", 0, clustertest.OutcomeLimit},
		{"at the cut-off leader of a quiet group", "n1", "n1", 15 * time.Second, clustertest.OutcomeLimit},
		{"at a cut-off follower", "n2", "n2", 0, clustertest.OutcomeLimit},
		{"forwarded to a cut-off leader", "n2", "n1", 0, 2 * time.Second},
		{"forwarded to the cut-off leader of a quiet group", "n2", "n1", 15 * time.Second, 2 * time.Second},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, _ := clustertest.LedByFirst(t, 3)
				time.Sleep(time.Second + tc.idle)
				c.Isolate(tc.cutOff)
				writes := writesOf(c.Nodes[tc.at].Group("log"))
				entry := writes["entry"]
				writes["a port's, with a deadline"] = func(ctx context.Context) error {
					ctx, cancel := context.WithTimeout(context.WithValue(ctx, outcome.PortKey{}, true), time.Minute)
					defer cancel()
					return entry(ctx)
				}
				clustertest.RequireUncertainSoon(t, tc.limit, writes)
			})
		})
	}
}

func TestWritesWithADeadlineOutlastAnOutage(t *testing.T) {
	t.Parallel()
	for _, at := range []raft.NodeID{"n1", "n2"} { // The leader, and a follower that still reaches it.
		synctest.Test(t, func(t *testing.T) {
			c, _ := clustertest.LedByFirst(t, 5)
			time.Sleep(time.Second)
			for _, id := range []raft.NodeID{"n3", "n4", "n5"} {
				c.Isolate(id)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			g := c.Nodes[at].Group("log")
			receipt, err := g.Append(ctx, replica.AppendOptions{Async: true, Forward: true}, []byte("async"))
			require.NoError(t, err)
			ended := map[string]chan error{}
			for name, write := range writesOf(g) {
				done := make(chan error, 1)
				ended[name] = done
				go func() { done <- write(ctx) }()
			}
			time.Sleep(2 * clustertest.OutcomeLimit)
			c.Stop("n3") // The next leader then has the entries.
			c.Network.HealAll()
			require.NoError(t, receipt.Wait(ctx))
			for name, done := range ended {
				require.NoError(t, <-done, "%s at %s", name, at)
			}
		})
	}
}
