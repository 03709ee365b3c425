package cluster

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// scriptedReplica has a hash of its keys, and metadata that changes with each request until the
// last one is reached.
type scriptedReplica struct {
	keys     string
	metadata []client.StateHash
}

type scriptedReplicas struct {
	mu sync.Mutex
	of map[string]*scriptedReplica
}

func (s *scriptedReplicas) HashAt(_ context.Context, endpoint string, _ model.Revision) (client.StateHash, error) {
	return client.StateHash{Hash: []byte(s.of[endpoint].keys)}, nil
}

func (s *scriptedReplicas) MetadataHashAt(_ context.Context, endpoint string) (client.StateHash, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.of[endpoint]
	next := r.metadata[0]
	if len(r.metadata) > 1 {
		r.metadata = r.metadata[1:]
	}
	return next, nil
}

func TestCompareReportsOnlyRealDifferences(t *testing.T) {
	t.Parallel()
	at := func(index model.Index, hash string) client.StateHash {
		return client.StateHash{Metadata: []byte(hash), MetadataApplied: index}
	}
	replica := func(keys string, metadata ...client.StateHash) *scriptedReplica {
		return &scriptedReplica{keys, metadata}
	}
	for name, c := range map[string]struct {
		n1, n2 *scriptedReplica
		err    string
	}{
		"equal":          {n1: replica("k", at(5, "a")), n2: replica("k", at(6, "a"))},
		"one lags":       {n1: replica("k", at(5, "a"), at(6, "b")), n2: replica("k", at(4, "z"), at(5, "a"))},
		"one is ahead":   {n1: replica("k", at(4, "z"), at(5, "a")), n2: replica("k", at(5, "a"), at(6, "b"))},
		"no metadata":    {n1: replica("k", at(0, "")), n2: replica("k", at(5, "a")), err: "n1 sent no hash"},
		"other keys":     {n1: replica("k"), n2: replica("x"), err: "keys of n1 and n2 differ at revision 3"},
		"other metadata": {n1: replica("k", at(5, "a")), n2: replica("k", at(4, "z"), at(5, "b")), err: "differ at index 5"},
		"never level":    {n1: replica("k", at(5, "a")), n2: replica("k", at(4, "z")), err: "never at the same index"},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			var nodes []NodeJSON
			for _, id := range []string{"n1", "n2"} {
				status := model.NodeStatus{ID: id, Client: id, Groups: []model.GroupStatus{{Revision: 3}}}
				nodes = append(nodes, NodeJSON{Reachable: true, NodeStatus: status})
			}
			replicas := &scriptedReplicas{of: map[string]*scriptedReplica{"n1": c.n1, "n2": c.n2}}
			_, err := compareReplicas(ctx, replicas, nodes)
			if c.err != "" {
				require.ErrorContains(t, err, c.err, name)
				return
			}
			require.NoError(t, err, name)
			_, err = compareReplicas(ctx, replicas, []NodeJSON{nodes[0], {Error: "connection refused"}})
			require.ErrorContains(t, err, "was not compared", name)
		})
	}
}

func TestCompareFailsIfAMemberWasNotAsked(t *testing.T) {
	t.Parallel()
	replicas := &scriptedReplicas{of: map[string]*scriptedReplica{"n1": {"k", []client.StateHash{{Metadata: []byte("a")}}}}}
	status := model.NodeStatus{ID: "n1", Client: "n1", Groups: []model.GroupStatus{
		{Revision: 3, Members: []model.Member{{ID: "n1~5f0c91ab"}, {ID: "n2"}}}, // n1 has rejoined
	}}
	_, err := compareReplicas(t.Context(), replicas, []NodeJSON{{Reachable: true, NodeStatus: status}})
	require.ErrorContains(t, err, "the member n2 was not compared")
}

func TestCompareAsksANodeWhereItHasAnswered(t *testing.T) {
	t.Parallel()
	report := model.NodeStatus{ID: "n1", Client: "hidden:1"}
	nodes := describeNodes([]client.NodeStatus{{Endpoint: "tunnel:1", Reachable: true, Report: report}}, "")
	hashes, err := hashAll(nodes, func(endpoint string) (client.StateHash, error) {
		return client.StateHash{Hash: []byte(endpoint)}, nil
	})
	require.NoError(t, err)
	require.Equal(t, "tunnel:1", string(hashes[0].Hash))
}
