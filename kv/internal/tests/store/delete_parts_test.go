package store_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/paging"
	"github.com/ledgerkv/ledgerkv/kv"
)

// A store removes as many keys as there are, in steps.
func TestAStoreDeletesManyKeysInSteps(t *testing.T) {
	t.Parallel()
	onOneNode(t, func(ctx context.Context, t *testing.T, s *kv.Store) {
		const keys = 2*kvlimit.MaxDeleteKeys + 100
		for from := 0; from < keys; from += 8192 {
			var txn kv.Txn
			for i := from; i < min(keys, from+8192); i++ {
				txn.Success = append(txn.Success, kv.Put(fmt.Appendf(nil, "k%06d", i), nil))
			}
			_, err := s.Txn(ctx, txn)
			require.NoError(t, err)
		}
		put, err := s.Put(ctx, b("l"), nil)
		require.NoError(t, err)
		last := put + keys/paging.DeleteStepKeys + 1
		deleted, err := s.DeletePrefix(ctx, b("k"))
		require.NoError(t, err)
		require.Equal(t, kv.DeleteResult{Revision: last, Deleted: keys}, deleted)
		left, err := s.Range(ctx, kv.RangeOptions{KeysOnly: true})
		require.NoError(t, err)
		require.Len(t, left.Items, 1)
		again, err := s.DeletePrefix(ctx, b("k"))
		require.NoError(t, err)
		require.Equal(t, kv.DeleteResult{Revision: last}, again)
	})
}
