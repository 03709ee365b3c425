package monitor

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// says returns all that a node reports of its state.
func (w watched) says() string {
	_, problems := w.Diagnose()
	group := w.replicas.named("log").group.Load().Group
	return fmt.Sprint(w.Problems(Warning), problems, w.GroupProblem("log"), group.KeepingUp(), w.n.Cluster().Unavailable)
}

func TestAStartingNodeAdvisesALastResortOnlyAfterAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork()
		all := watchThree(t, network, node.Options{})
		require.NoError(t, all[1].n.Close())
		require.NoError(t, all[2].n.Close())
		time.Sleep(5 * time.Second)
		require.Contains(t, all[0].says(), "run ledgerkv recover", "it has been ready, so its start is over")

		require.NoError(t, all[0].n.Close())
		w := watch(t, network, "n1", node.Options{Peers: threePeers, Dir: all[0].dir})
		for range 55 {
			time.Sleep(time.Second)
			require.NotRegexp(t, "recover|member replace", w.says())
		}
		require.Contains(t, w.says(), "bring back 1 of n2, n3")
		time.Sleep(15 * time.Second)
		require.Contains(t, w.says(), "run ledgerkv recover")
		require.Contains(t, w.says(), "member replace n2")
	})
}

func TestProgressPostponesALastResort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s startup
		s.begin()
		after := func(copied uint64) string {
			time.Sleep(40 * time.Second)
			s.observe([]Finding{{Check: &Check{Level: Unready}, copied: copied}})
			text := "wait; if they are lost, recover"
			s.withholdLastResort(&text)
			return text
		}
		for _, copied := range []uint64{1, 2, 3, 3} {
			require.Equal(t, "wait", after(copied))
		}
		require.Contains(t, after(3), "recover")
	})
}
