package export_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/store/export"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func TestAReplicaThatLeavesDuringABackupSaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := kvtest.New(t, 1).Host(0)
		_, err := h.CreateGroup(t.Context(), kv.NewGroup{Name: "acme"})
		require.NoError(t, err)
		for range 40 { // The first entries leave the log's tail in memory.
			_, err = h.Store("acme").Put(t.Context(), []byte("k"), make([]byte, 200<<10))
			require.NoError(t, err)
		}
		replica := h.Node().Group("acme")
		source, _ := export.OfReplica(bridge.Group(replica))
		defer source.Close()
		require.NoError(t, source.Hold(t.Context(), "acme"))
		require.NoError(t, h.DropGroup(t.Context(), "acme"))
		time.Sleep(time.Second)
		_, err = source.Records(t.Context(), "acme", replica.Ledger().BaseID(), 1<<20)
		require.ErrorIs(t, err, kv.ErrGroupDropped)
	})
}
