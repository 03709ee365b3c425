package kv_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
)

func TestUpdateWithPointReadsNeedsOnlyTheFormatOfLeases(t *testing.T) {
	t.Parallel()
	_, g, _ := besideLogs(t)
	s, err := kv.Attach(g)
	require.NoError(t, err)
	create := func(tx *kv.Tx) error {
		_, _ = tx.Get([]byte("k"))
		tx.DeletePrefix([]byte("k"))
		tx.Put([]byte("k"), nil)
		return nil
	}
	require.NoError(t, kv.Update(t.Context(), s, create))
	require.EqualValues(t, kvmachine.FormatLeases, g.Format())

	require.NoError(t, s.Close())
	require.ErrorIs(t, kv.Update(t.Context(), s, create), kv.ErrClosed)
}
