package joining_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// twoRegions puts hosts 1, 2, 11 and 12 in one region, and the rest in another. A query takes five round trips.
func twoRegions(asker, address string) time.Duration {
	isWest := func(at string) bool { return at == ip(1)[0] || at == ip(2)[0] || at == ip(11)[0] || at == ip(12)[0] }
	if isWest(asker) == isWest(address) {
		return 0
	}
	return 5 * 300 * time.Millisecond
}

func TestDistantNodesBootstrapFromOneName(t *testing.T) {
	onSite(t, 3, func(t *testing.T, s *site) {
		s.queryTime = twoRegions
		s.startAt(1, 2, 3, 4)
		s.requireOneCluster()
	})
}

// Each node hears at once from a neighbor, with which it has no majority.
func TestDistantNodesRestartOnOtherAddresses(t *testing.T) {
	onSite(t, 5, func(t *testing.T, s *site) {
		s.startAt(1, 2, 3, 4, 5)
		s.requireOneCluster()
		s.stop("d1", "d2", "d3", "d4", "d5")
		s.queryTime = twoRegions
		for host := 1; host <= 4; host++ {
			s.start(fmt.Sprint("d", host), 10+host)
		}
		s.awaitLeader()
	})
}

// awaitLeader waits until every running node can read the catalog.
func (s *site) awaitLeader() {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	for name, n := range s.nodes {
		_, err := n.ReadCluster(ctx)
		require.NoError(s.t, err, name)
	}
}
