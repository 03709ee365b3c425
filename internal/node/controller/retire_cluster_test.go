package controller_test

import (
	"bytes"
	"fmt"
	"math"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/raftwire"
	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// appendLimits are the last entries that the catalog and the placed groups can replicate.
type appendLimits struct{ catalog, placed atomic.Uint64 }

func (l *appendLimits) lift() {
	l.catalog.Store(math.MaxUint64)
	l.placed.Store(math.MaxUint64)
}

// limitedWire loses the frames that have an entry beyond its limits.
type limitedWire struct {
	transport.Transport
	transport.Querier
	limits *appendLimits
}

func (w limitedWire) Send(to raft.NodeID, class transport.Class, frames []transport.Frame) error {
	var passed []transport.Frame
	for _, f := range frames {
		if f.Kind != transport.KindMessages || !w.exceeds(to, f) {
			passed = append(passed, f)
		}
	}
	return w.Transport.Send(to, class, passed)
}

func (w limitedWire) exceeds(to raft.NodeID, f transport.Frame) bool {
	for r := raftwire.NewMessageReader("sender", to, f.Head, bytes.Join(f.Body, nil)); r.Next(); {
		limit := &w.limits.placed
		if r.Group() == catalog.GroupID {
			limit = &w.limits.catalog
		} else if r.Group() < catalog.MinCreatedID {
			continue
		}
		if m := r.Message(); m.Type == raft.MsgAppend && m.Last != m.Prev && uint64(m.Last.Index) > limit.Load() {
			return true
		}
	}
	return false
}

// The removal reaches the catalog after the old replica has answered as a learner, and before it learns of a vote.
// A replica that lags has not even learned of its removal.
func TestANodeThatIsAddedBackOutlastsItsLateRemoval(t *testing.T) {
	for _, test := range []struct {
		was  raft.ChangeKind
		lags bool
	}{{raft.AddVoter, false}, {raft.AddLearner, false}, {raft.AddLearner, true}} {
		t.Run(fmt.Sprintf("%v,lags=%v", test.was, test.lags), func(t *testing.T) {
			var limits appendLimits
			limits.lift()
			limit := func(o *config.Options) {
				o.Transport = limitedWire{o.Transport, o.Transport.(transport.Querier), &limits}
			}
			clustertest.WithThree(t, limit, func(t *testing.T, c *clustertest.Seeded) {
				g, ctx := placeJobs(c), clustertest.Context(t)
				add := raft.MemberChange{Kind: test.was, ID: "n2", Address: "memory:n2"}
				_, err := g.ChangeMembers(ctx, []raft.MemberChange{add}, nil)
				require.NoError(t, err)
				time.Sleep(time.Second)
				if test.lags {
					limits.placed.Store(0)
					for range 200 { // more than one message holds
						c.AppendTo("n1", "jobs", string(make([]byte, 15<<10)))
					}
				}

				limits.catalog.Store(0)
				pending, err := g.SubmitChange([]raft.MemberChange{clustertest.Remove("n2")}, nil)
				require.NoError(t, err)
				_, err = pending.Wait(ctx)
				require.NoError(t, err)
				time.Sleep(100 * time.Millisecond)

				received := g.Members().ID.Index + 1
				if test.lags {
					received -= 2
				}
				limits.placed.Store(uint64(received))
				add.Kind = raft.AddVoter
				add.Force = true
				added := make(chan error, 1)
				go func() {
					_, err := g.ChangeMembers(ctx, []raft.MemberChange{add}, nil)
					added <- err
				}()
				time.Sleep(300 * time.Millisecond)
				limits.catalog.Store(math.MaxUint64)
				time.Sleep(500 * time.Millisecond)
				limits.lift()

				require.NoError(t, <-added)
				time.Sleep(5 * time.Second)
				require.Equal(t, []raft.NodeID{"n1", "n2"}, c.Holders("jobs"))
				require.Equal(t, []raft.NodeID{"n1", "n2"}, g.Members().Configuration.Voters())
				c.AppendTo("n2", "jobs", "second")
			})
		})
	}
}
