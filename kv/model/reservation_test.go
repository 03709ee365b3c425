package model_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestInvalidReservations(t *testing.T) {
	long := []model.Span{{From: make([]byte, kvlimit.MaxKeyBytes)}}
	for want, r := range map[string]model.Reservation{
		"expected an ID":            {TTL: 1},
		"0 to 10s, found -1ns":      {ID: 1, TTL: -1},
		"0 to 10s, found 20s":       {ID: 1, TTL: 2 * kvlimit.MaxReservationTTL},
		"found 1025 with 0":         {ID: 1, Spans: make([]model.Span, kvlimit.MaxReservationSpans+1)},
		"found 17 with 69632":       {ID: 1, Spans: slices.Repeat(long, 17)},
		"reservation: to: expected": {ID: 1, Spans: []model.Span{{To: make([]byte, kvlimit.MaxBoundBytes+1)}}},
	} {
		require.ErrorContains(t, model.Txn{Reservation: r}.Validate(), want)
	}
	valid := model.Txn{Reservation: model.Reservation{ID: 1, Spans: slices.Repeat(long, 16)}}
	require.NoError(t, valid.Validate())
	require.False(t, valid.ReadOnly())
	require.ErrorContains(t, model.Do(model.Nested(valid)).Validate(), "expected none in a nested transaction")
}

func TestAnAddIsAWrite(t *testing.T) {
	add := model.Add([]byte("n"), 1)
	require.False(t, model.Do(add).ReadOnly())
	for _, other := range []model.Op{add, model.Put(add.Key, nil), model.DeletePrefix(nil)} {
		require.ErrorIs(t, model.Do(add, other).Validate(), model.ErrDuplicateWrite)
	}
}
