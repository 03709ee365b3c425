package kv

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// TestASequenceUsedTwiceIsRefused: a client that gives two writes the same number gets an error.
func TestASequenceUsedTwiceIsRefused(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	s, err := Open(Options{Dir: t.TempDir()})
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close()) }()
	id, err := s.Grant(ctx, time.Minute)
	require.NoError(t, err)
	write := func(sequence uint64) context.Context {
		return session.With(ctx, session.Write{ID: uint64(id), Sequence: sequence, Acknowledged: 1})
	}
	_, err = s.Put(write(1), []byte("k"), nil)
	require.NoError(t, err)
	_, err = s.Txn(write(1), model.Do(model.Put([]byte("k"), nil)))
	require.ErrorIs(t, err, kvop.ErrMalformed)
	_, err = s.Txn(write(2), model.Do(model.Put([]byte("k"), nil)))
	require.NoError(t, err)
	_, err = s.CompareAndSwap(write(1), []byte("k"), 0, nil)
	require.ErrorIs(t, err, kvop.ErrMalformed)
	_, err = s.Delete(write(2), []byte("k"))
	require.ErrorIs(t, err, kvop.ErrMalformed)
}
