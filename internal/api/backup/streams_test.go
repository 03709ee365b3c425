package backup

import (
	"bytes"
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestAStreamThatIsCreatedDuringABackupFailsIt(t *testing.T) {
	calls := 0
	created := func(context.Context, model.Revision) (bool, error) {
		calls++
		return calls > 1, nil
	}
	var out bytes.Buffer
	_, err := Write(t.Context(), fixedItems{{Key: []byte("row")}}, model.Local, Extras{HasStreams: created}, &out)
	require.ErrorIs(t, err, ErrStreams)
	require.NotContains(t, out.String(), checksumMember)
}
