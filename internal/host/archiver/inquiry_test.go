package archiver

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/cluster/witness"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

func TestAnInquiryWaitsForTheLookupOfARecordedName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		storage := archive.Dir(t.TempDir())
		running := record{
			Version: recordVersion, Node: "n1", Members: []witness.Member{{ID: "n1", Address: "n1:7412", Voter: true}},
		}
		require.NoError(t, putJSON(t.Context(), storage, clusterKey{id: "c"}.recordName("n1"), running))
		q := Inquiry{Archive: Options{Storage: storage}}
		resolving := true
		find := func(context.Context, []string, []string) (bool, bool) { return false, resolving }
		for range 20 {
			require.ErrorIs(t, q.look(t.Context(), find), errMayBeAlive)
			time.Sleep(lookInterval)
		}
		resolving = false
		require.NoError(t, q.look(t.Context(), find))
	})
}
