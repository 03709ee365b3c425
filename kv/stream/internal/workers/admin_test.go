package workers

import (
	"bytes"
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/openbatch"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// deadStore has dead letters, and counts the bytes of messages that are read.
type deadStore struct {
	model.DB
	tickets []model.Item
	parts   map[string][]byte
	read    int
}

func (s *deadStore) Range(_ context.Context, opts model.RangeOptions) (result model.RangeResult, _ error) {
	for _, item := range s.tickets {
		if bytes.Compare(item.Key, opts.From) >= 0 && len(result.Items) < opts.Limit {
			result.Items = append(result.Items, item)
		}
	}
	return result, nil
}

func (s *deadStore) Txn(_ context.Context, gets model.Txn) (result model.TxnResult, _ error) {
	for _, get := range gets.Success {
		part := s.parts[string(get.Key)]
		s.read += len(part)
		result.Results = append(result.Results, model.OpResult{Item: model.Item{Value: part}})
	}
	return result, nil
}

func TestLargeDeadLettersAreReadFewAtATime(t *testing.T) {
	const letters, size = 7, 600 << 10
	store := &deadStore{parts: map[string][]byte{}}
	c := Consumer{DB: store, Keys: "c/", Origin: new(openbatch.Origin)}
	data := encodeCompact(&body{Body: make([]byte, size)})
	for id := uint64(1); id <= letters; id++ {
		letter := ticket{ID: id, Size: len(data), Status: dead}
		store.tickets = append(store.tickets, model.Item{Key: c.Keys.numbered(deadDir, id), Value: encode(&letter)})
		for n := range parts(len(data)) {
			store.parts[string(c.Keys.part(id, n))] = data[n*partBytes : min((n+1)*partBytes, len(data))]
		}
	}
	yielded := 0
	for letter, err := range c.DeadLetters(t.Context()) {
		require.NoError(t, err)
		yielded++
		require.EqualValues(t, yielded, letter.ID)
		require.Len(t, letter.Message.Body, size)
		require.LessOrEqual(t, store.read, (yielded+1)*len(data))
	}
	require.Equal(t, letters, yielded)
}

func (*deadStore) ReadStream(context.Context, string, model.StreamReadOptions) (model.StreamPage, error) {
	return model.StreamPage{}, nil
}
