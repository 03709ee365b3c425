package replica_test

import (
	"bytes"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
)

// A restarted replica has more than UnappliedBytes in its log that it may not apply yet. It can
// apply them only once a leader has committed an entry of its term, so the backlog must not cause
// that entry to be refused.
func TestClusterComesBackWithALongUnappliedLog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := clustertest.StoreGroup()
		g.UnappliedBytes = 32 << 10
		c := clustertest.New(t, 3, g)
		c.StartAll()
		body := string(bytes.Repeat([]byte("x"), 4000))
		for range 20 {
			c.Propose("kv", body)
		}
		c.CaughtUp("kv")
		for _, p := range c.Peers {
			c.Stop(p.ID)
		}
		c.StartAll()
		c.Propose("kv", "after")
		c.CaughtUp("kv")
		for _, n := range c.Nodes {
			require.Len(t, n.Group("kv").Machine().(*clustertest.Tally).All(), 21)
		}
	})
}
