package archiver

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/cluster/witness"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// A claim proves that there were backups to restore, even if the restored cluster has taken none of its own.
func TestAnArchiveThatWasRestoredIsNotVacantAfterItLosesItsBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, storage := t.Context(), archive.Dir(t.TempDir())
		cluster := clusterKey{id: "c", timeline: uint64(time.Now().UnixMicro())}
		stopped := record{
			Version: recordVersion, Node: "n1", Members: []witness.Member{{ID: "n1", Voter: true}},
			Closed: true, Unarchived: true,
		}
		require.NoError(t, putJSON(ctx, storage, cluster.recordName("n1"), stopped))
		q := Inquiry{Archive: Options{Storage: storage}}
		require.NoError(t, q.CheckVacant(ctx))

		require.NoError(t, putJSON(ctx, storage, claimName(cluster.timeline), claim{Version: recordVersion}))
		require.ErrorIs(t, q.CheckVacant(ctx), errNoManifest)
	})
}
