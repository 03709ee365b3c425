package model_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

func TestInvalidOperationsOnStreamsNameTheirField(t *testing.T) {
	t.Parallel()
	headers := func(h ...model.Header) model.Txn {
		return model.Do(model.AppendMessage("s", model.Message{Headers: h}))
	}
	for _, c := range []struct {
		field string
		txn   model.Txn
	}{
		{"stream", model.Do(model.Append("", nil))},
		{"stream", model.Do(model.DeleteStream(strings.Repeat("n", kvlimit.MaxStreamNameBytes+1)))},
		{"stream", model.Do(model.SetRetention("a\x00", model.Retention{}))},
		{"stream", model.Do(model.Op{Kind: model.OpSetDefaultRetention, Stream: "s"})},
		{"stream", model.If(model.NextOffset("\xff").Equals(0))},
		{"to", model.If(model.StreamGeneration("s").Equals(0).ForPrefix())},
		{"retention", model.Do(model.SetDefaultRetention(model.Retention{KeepFor: -1}))},
		{"message key", model.Do(model.AppendMessage("s", model.Message{Key: make([]byte, kvlimit.MaxKeyBytes+1)}))},
		{"headers", headers(slices.Repeat([]model.Header{{Name: "h"}}, kvlimit.MaxHeaders+1)...)},
		{"headers", headers(model.Header{Name: "h", Value: strings.Repeat("v", kvlimit.MaxHeaderBytes)})},
		{"header 2", headers(model.Header{Name: "h"}, model.Header{Value: "v"})},
	} {
		var invalid *model.InvalidError
		require.ErrorAs(t, c.txn.Validate(), &invalid, c.field)
		require.True(t, strings.HasSuffix(invalid.Field, " 1: "+c.field), "%s: %v", c.field, invalid)
	}
}

func TestAMessageKeyIsNotAWriteOfThatKey(t *testing.T) {
	t.Parallel()
	key := []byte("k")
	message := model.AppendMessage("k", model.Message{Key: key})
	txn := model.Do(message, model.Put(key, nil), message, model.Delete([]byte("other")), model.DeleteStream("k"))
	require.NoError(t, txn.Validate())
	require.ErrorIs(t, txn.Then(model.Delete(key)).Validate(), model.ErrDuplicateWrite)
	require.False(t, model.Do(message).ReadOnly())
	require.True(t, model.If(model.NextOffset("k").Equals(0)).ReadOnly())
}
