package history

import (
	"encoding/binary"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestAFutureRevisionIsNotHeld(t *testing.T) {
	t.Parallel()
	renewal := model.RangeOptions{From: binary.BigEndian.AppendUint64([]byte("hold/"), 8), To: []byte{0}}
	require.EqualValues(t, 8, paging.Renewed(&renewal))
	var k Maintainer
	k.NotePage(&renewal, &model.RangeResult{Revision: 7})
	require.Empty(t, k.scans.running)
}
