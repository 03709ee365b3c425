package txn_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/txn"
)

func TestAZeroTxBuffersWrites(t *testing.T) {
	var tx txn.Tx
	require.NotNil(t, tx.Context())
	tx.Put(b("a"), b("1"))
	tx.Append("events", nil)
	item, err := tx.Get(b("a"))
	require.NoError(t, err)
	require.Equal(t, b("1"), item.Value)
}
