package client_test

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/backup/revisions"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func nodeOf(t *testing.T, lineage ...string) *fakeNode {
	return newPipeNode(t, "n1", give(&rpc.Empty{})).of(lineage...)
}

func putOnce(t *testing.T, c *client.Client) error {
	_, err := c.Put(t.Context(), []byte("k"), nil)
	return err
}

// ledBy refuses all requests but that for the status.
func ledBy(leader string) reply {
	return func(_ context.Context, call *rpc.Call) (rpc.Message, error) {
		if call.Verb != rpc.VerbStatus {
			return nil, &rpc.Error{Code: rpc.CodeUnavailable}
		}
		return &rpc.NodeStatus{Groups: []model.GroupStatus{{Name: "kv", Leader: leader}}}, nil
	}
}

func TestEndpointsOfTwoClustersAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one := nodeOf(t, "a")
		two := nodeOf(t, "b")
		c := newClient(t, nil, one, two)
		require.ErrorIs(t, putOnce(t, c), client.ErrWrongCluster)
		require.Zero(t, one.count()+two.count())
		nodes, err := c.Status(t.Context())
		require.ErrorIs(t, err, client.ErrWrongCluster)
		require.Len(t, nodes, 2)

		two.of("a")
		require.NoError(t, putOnce(t, c))
	})
}

func TestASilentEndpointHardlyDelaysTheFirstRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClient(t, func(o *client.Options) {
			o.Endpoints = append(o.Endpoints, "silent:1")
			o.Dial = func(ctx context.Context, address string) (net.Conn, error) {
				if address == "silent:1" {
					<-ctx.Done()
				}
				return dialPipe(ctx, address)
			}
		}, nodeOf(t, "a"))
		began := time.Now()
		require.NoError(t, putOnce(t, c))
		require.LessOrEqual(t, time.Since(began), 25*time.Millisecond)
	})
}

func TestClusterIDSelectsTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		id := strings.Repeat("ab", 16)
		expect := func(o *client.Options) { o.ClusterID = id }
		other := nodeOf(t, "b")
		require.NoError(t, putOnce(t, newClient(t, expect, other, nodeOf(t, id))))
		require.NoError(t, putOnce(t, newClient(t, expect, other, nodeOf(t, "restored", id))))
		require.NoError(t, putOnce(t, newClient(t, expect, other, nodeOf(t))))
		require.ErrorIs(t, putOnce(t, newClient(t, expect, other)), client.ErrWrongCluster)
		require.Zero(t, other.count())
		require.ErrorContains(t, client.Options{ClusterID: "ab"}.Validate(), "ClusterID")
	})
}

func TestAnEmptyNodeThatFoundsAnotherClusterServesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := nodeOf(t)
		c := newClient(t, func(o *client.Options) { o.ClusterID = strings.Repeat("ab", 16) }, n)
		require.NoError(t, putOnce(t, c))
		n.of("b")
		require.ErrorIs(t, putOnce(t, c), client.ErrWrongCluster)
		require.Equal(t, 1, n.count())
	})
}

func TestAClientMovesToASuccessorOnceItsClusterHasNoLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := nodeOf(t, "a")
		restored := nodeOf(t, "b", "a")
		c := newClient(t, func(o *client.Options) { o.MaxPause = 5 * time.Second }, old, restored)
		require.NoError(t, putOnce(t, c))
		old.do(ledBy("n2"))
		require.ErrorIs(t, putOnce(t, c), client.ErrUnavailable)
		require.Zero(t, restored.count())

		old.do(ledBy(""))
		require.NoError(t, putOnce(t, c))

		old.do(give(&rpc.Empty{}))
		restored.stop()
		synctest.Wait()
		require.ErrorContains(t, putOnce(t, c), "which it has replaced")
	})
}

func TestAWatchReportsItsNewClusterWhenItResumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newPipeNode(t, "n1", changesUpTo(1, hang)).of("a")
		var reported []string
		ctx := revisions.WithClusterReports(t.Context(), func(id string) { reported = append(reported, id) })
		for batch, err := range newClient(t, nil, n).Watch(ctx, client.WatchOptions{Revision: 1}) {
			require.NoError(t, err)
			if batch.Revision == 2 {
				break
			}
			n.of("b", "a").do(changesUpTo(2, hang))
			n.cut()
		}
		require.Equal(t, []string{"a", "b"}, reported)
	})
}

func TestAClientRefusesARestoreThatIsNotLaterThanItsOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := nodeOf(t, "second", "a")
		c := newClient(t, nil, n)
		require.NoError(t, putOnce(t, c))
		n.of("first", "a").cut()
		synctest.Wait()
		require.ErrorIs(t, putOnce(t, c), client.ErrWrongCluster)
	})
}

func TestANewClientRefusesAClusterAndItsSuccessorIfBothServe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := newPipeNode(t, "n1", ledBy("n1")).of("a")
		restored := newPipeNode(t, "n1", ledBy("n1")).of("b", "a")
		require.ErrorIs(t, putOnce(t, newClient(t, nil, old, restored)), client.ErrWrongCluster)
		require.ErrorIs(t, putOnce(t, newClient(t, nil, restored, old)), client.ErrWrongCluster)
	})
}

func TestABriefRestartDoesNotMoveAClientToATrial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := nodeOf(t, "a")
		trial := nodeOf(t, "b", "a")
		var down atomic.Bool
		c := newClient(t, func(o *client.Options) {
			first := o.Endpoints[0]
			o.Dial = func(ctx context.Context, address string) (net.Conn, error) {
				if address == first && down.Load() {
					return nil, net.ErrClosed
				}
				return dialPipe(ctx, address)
			}
		}, old, trial)
		require.NoError(t, putOnce(t, c))
		down.Store(true)
		old.do(ledBy("n1"))
		old.cut()
		synctest.Wait()
		time.AfterFunc(time.Second, func() { down.Store(false) })
		require.ErrorIs(t, putOnce(t, c), client.ErrUnavailable)
		require.Zero(t, trial.count())
	})
}
