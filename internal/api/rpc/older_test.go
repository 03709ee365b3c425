package rpc

import (
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// TestWhatOlderProgramsSend: messages as the programs before nested transactions wrote them.
func TestWhatOlderProgramsSend(t *testing.T) {
	key, value := []byte("k"), []byte("v")
	item := model.Item{Key: key, Value: value, CreateRevision: 1, ModRevision: 2, Version: 3, Lease: 4}
	ranged := model.RangeResult{Items: []model.Item{item}, Count: 1, More: true, Revision: 5, Applied: 6}
	for text, want := range map[string]Message{
		"95c4016b050307c3":                   &GetArgs{Key: key, GetOptions: model.GetOptions{Revision: 5, Level: model.ReadLevel{Kind: 3, Bound: 7}}, AnyReplica: true},
		"94c396c4016bc40176010203040506":     &GetResult{Found: true, GetResult: model.GetResult{Item: item, Revision: 5, Applied: 6}},
		"92c09cc40170c0c00000c2c2c2000000c2": &DeleteArgs{Range: &model.RangeOptions{Prefix: []byte("p")}},
		"920502":                             &DeleteResult{Revision: 5, Deleted: 2},
		"9cc40170c40166c4017403cd012cc3c3c3ce000111700209c3": &RangeArgs{AnyReplica: true, RangeOptions: model.RangeOptions{Prefix: []byte("p"), From: []byte("f"),
			To: []byte("t"), Limit: 3, MaxBytes: 300, Reverse: true, KeysOnly: true, CountOnly: true, Revision: 70000, Level: model.ReadLevel{Kind: 2, Bound: 9}}},
		"959196c4016bc401760102030401c30506": (*RangeResult)(&ranged),
		"9692950302c4016b07c0950401c4016b00c40176929501c4016bc4017604c09505c0c0009cc0c40166c00300c2c2c2000000c2919502c4016bc000c00102c3": &TxnArgs{AnyReplica: true,
			Txn: model.If(model.ModRevision(key).NotEquals(7), model.Value(key).Equals(value)).Then(model.PutWith(key, value, model.PutOptions{Lease: 4}),
				model.Range(model.RangeOptions{From: []byte("f"), Limit: 3})).Else(model.Delete(key)).At(model.ReadLevel{Kind: 1, Bound: 2})},
		"9405c3949501c2c000c09504c396c4016bc401760102030400c09503c2c002c09505c2c000959196c4016bc401760102030401c3050606": &TxnResult{Revision: 5, Succeeded: true, Applied: 6,
			Results: []model.OpResult{{Kind: model.OpPut}, {Kind: model.OpGet, Found: true, Item: item}, {Kind: model.OpDeleteRange, Deleted: 2}, {Kind: model.OpRange, Range: &ranged}}},
		"94c205c396c4016bc4017601020304": &SwapResult{Revision: 5, Found: true, Current: item},
		"91c4016b":                       &AppendArgs{Body: key},
		"9401020304":                     &AppendResult{Index: 1, Term: 2, Position: 3, Length: 4},
	} {
		b, err := hex.DecodeString(text)
		require.NoError(t, err)
		got := empty(want)
		require.NoError(t, decode(b, got, answerShape))
		require.Equal(t, want, got)
	}
}
