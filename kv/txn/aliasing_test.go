package txn_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

func TestACallerMayReuseAMessageBeforeTheCommit(t *testing.T) {
	withStore(t, nil, func(f fixture) {
		header := model.Header{Name: "trace", Value: "1"}
		_, err := f.update(func(tx *txn.Tx, _ int) error {
			m := model.Message{Key: b("key"), Headers: []model.Header{header}, Body: b("body")}
			tx.AppendMessage("s", m)
			clear(m.Key)
			clear(m.Body)
			m.Headers[0].Value = "2"
			return nil
		})
		require.NoError(f, err)
		page, err := f.db.Stream("s").Read(f.ctx, model.StreamReadOptions{})
		require.NoError(f, err)
		require.Len(f, page.Messages, 1)
		require.Equal(f, b("key"), page.Messages[0].Key)
		require.Equal(f, []model.Header{header}, page.Messages[0].Headers)
		require.Equal(f, b("body"), page.Messages[0].Body)
	})
}
