package replica_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/clustertest"
)

// A trim that was committed and not carried out before the process ended is carried out after the
// next start, without another one.
func TestATrimIsCarriedOutAfterARestart(t *testing.T) {
	g := clustertest.LogGroup()
	g.KeepBytes = 1 << 16
	c := clustertest.New(t, 1, g)
	group := c.Start("n1").Group("log")
	remove := c.Disks["n1"].Inject(disk.Fault{Ops: []disk.OpKind{disk.OpWrite}, Path: "base-*", Err: fs.ErrNoSpace})
	body := strings.Repeat("x", 4000)
	for range 100 { // They end early in a segment, so later small entries call for no further trim.
		c.Propose("log", body)
	}
	keepFrom := group.Ledger().IndexAt((group.Ledger().End() - 1<<16) &^ (1<<16 - 1))
	require.Eventually(t, func() bool {
		trims := group.Ledger().Trims()
		return len(trims) > 0 && trims[len(trims)-1].KeepFrom == keepFrom && trims[len(trims)-1].At <= group.Committed()
	}, time.Minute, 5*time.Millisecond)
	require.Zero(t, group.Ledger().Base().ID.Index)
	c.Stop("n1")
	remove()

	group = c.Start("n1").Group("log")
	last := group.Ledger().Trims()
	require.Eventually(t, func() bool { return group.Ledger().Base().ID.Index > 0 }, time.Minute, 5*time.Millisecond)
	require.Less(t, group.Ledger().Base().ID.Index, last[len(last)-1].KeepFrom)
	require.Equal(t, last[len(last)-1], group.Ledger().Trims()[len(group.Ledger().Trims())-1], "no other was needed")
}
