package store_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
)

func TestUpdateOnAnAttachedStore(t *testing.T) {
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

	require.NoError(t, s.Close())
	require.ErrorIs(t, kv.Update(t.Context(), s, create), kv.ErrClosed)
}

func TestAnUpdateNearTheSizeLimitCommitsOrIsTooLarge(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			opts.Groups[0].SegmentSize = 1 << 16
		}}).Store(0)
		key := []byte("k")
		const sessionBytes = 24
		largest := s.Group().MaxBody() - len(kvmachine.AppendTxn(nil, kv.Do(kv.Put(key, nil)))) - sessionBytes
		put := func(size int) error {
			return kv.Update(t.Context(), s, func(tx *kv.Tx) error {
				tx.Put(key, make([]byte, size))
				return nil
			})
		}
		require.NoError(t, put(largest), "it fits without its reservation")
		require.ErrorIs(t, put(largest+1), kv.ErrTooLarge)
	})
}
