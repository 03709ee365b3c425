package model_test

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

var seedFlag = flag.Uint64("seed", 0, "seed of the randomised tests; 0 means 1, or a new one with -tags long")

// newRand returns the random source of a test and logs its seed.
func newRand(t *testing.T) *rand.Rand {
	seed := *seedFlag
	if seed == 0 {
		seed = tier.Seed()
	}
	t.Logf("run again with -seed=%d", seed)
	return rand.New(rand.NewPCG(seed, 0))
}

func TestTxnBuildersLeaveTheirReceiverAlone(t *testing.T) {
	base := model.If(model.Version(key).Equals(0)).Then(model.Put(key, nil))
	first := base.Then(model.Get([]byte("a"))).Else(model.Get([]byte("b")))
	second := base.If(model.Version(key).Less(9)).Then(model.Get([]byte("c")))

	require.Len(t, base.Success, 1)
	require.Empty(t, base.Failure)
	require.Equal(t, []model.Op{model.Put(key, nil), model.Get([]byte("a"))}, first.Success)
	require.Equal(t, []model.Op{model.Get([]byte("b"))}, first.Failure)
	require.Len(t, first.Compares, 1)
	require.Equal(t, []model.Op{model.Put(key, nil), model.Get([]byte("c"))}, second.Success)
	require.Len(t, second.Compares, 2)
	require.Equal(t, model.Txn{Success: []model.Op{model.Delete(key)}}, model.Do(model.Delete(key)))
}

func TestTxnValidate(t *testing.T) {
	long := make([]byte, kvlimit.MaxKeyBytes+1)
	for name, txn := range map[string]model.Txn{
		"empty":                  {},
		"a key in both branches": model.If().Then(model.Put(key, nil)).Else(model.Delete(key)),
		"reads of one key":       model.Do(model.Get(key), model.Put(key, nil), model.Get(key), model.Range(model.RangeOptions{})),
		"neighbours": model.Do(model.DeleteRange([]byte("a"), []byte("b")), model.Put([]byte("b"), nil),
			model.DeleteRange([]byte("b\x00"), []byte("c")), model.DeletePrefix([]byte("c"))),
		"nested":                   model.Do(model.Nested(model.If().Then(model.Put(key, nil)).Else(model.DeletePrefix(key))), model.Get(key)),
		"comparisons of intervals": model.If(model.Version(nil).Equals(0).ForPrefix(), model.KeyLease(key).Equals(1).ForRange(nil)),
		"an empty interval":        model.Do(model.DeleteRange([]byte("b"), []byte("a")), model.Put([]byte("b"), nil)),
	} {
		require.NoError(t, txn.Validate(), name)
	}
	for _, c := range []struct {
		name  string
		txn   model.Txn
		field string
		is    error
	}{
		{"comparison", model.If(model.Version(key).Equals(1), model.Version(nil).Equals(1)), "if comparison 2: key", nil},
		{"put", model.Do(model.Put(long, nil)), "then operation 1: key", model.ErrTooLarge},
		{"delete", model.Do(model.Delete(nil)), "then operation 1: key", nil},
		{"get", model.If().Else(model.Put(key, nil), model.Get(nil)), "else operation 2: key", nil},
		{"kind", model.Do(model.Op{Kind: 8, Key: key}), "then operation 1: operation", nil},
		{"no kind", model.Do(model.Op{}), "then operation 1: operation", nil},
		{"delete with a limit", model.Do(model.Op{Kind: model.OpDeleteRange, Range: model.RangeOptions{Limit: 1}}), "then operation 1: range", nil},
		{"past revision", model.Do(model.Range(model.RangeOptions{Revision: 1})), "then operation 1: revision", model.ErrUnsupported},
		{"level", model.Do(model.Range(model.RangeOptions{Level: model.Local})), "then operation 1: level", model.ErrUnsupported},
		{"max bytes", model.Do(model.Range(model.RangeOptions{MaxBytes: 1})), "then operation 1: max bytes", model.ErrUnsupported},
		{"range", model.Do(model.Range(model.RangeOptions{Limit: -1})), "then operation 1: limit", nil},
		{"no transaction", model.Do(model.Op{Kind: model.OpTxn}), "then operation 1: transaction", nil},
		{"level of a nested one", model.Do(model.Nested(model.Do().At(model.Local))), "then operation 1: level", nil},
		{"nested comparison", model.Do(model.Nested(model.If(model.Version(nil).Equals(1)))), "then operation 1: if comparison 1: key", nil},
		{"put beside a nested one", model.Do(model.Nested(model.If().Else(model.Put(key, nil))), model.Put(key, nil)), "then operations", model.ErrDuplicateWrite},
		{"two nested ones", model.Do(model.Nested(model.Do(model.DeletePrefix(key))),
			model.Nested(model.Do(model.Nested(model.Do(model.Put(key, nil)))))), "then operations",
			model.ErrDuplicateWrite},
		{"two puts", model.Do(model.Put(key, nil), model.Put(key, nil)), "then operations", model.ErrDuplicateWrite},
		{"put and delete", model.If().Else(model.Put(key, nil), model.Delete(key)), "else operations", model.ErrDuplicateWrite},
		{"put in a deleted range", model.Do(model.Put(key, nil), model.DeletePrefix([]byte("k"))), "then operations", model.ErrDuplicateWrite},
		{"ranges overlap", model.Do(model.DeleteRange([]byte("a"), []byte("c")), model.DeleteRange([]byte("b"), nil)), "then operations", model.ErrDuplicateWrite},
	} {
		t.Run(c.name, func(t *testing.T) {
			err := c.txn.Validate()
			var invalid *model.InvalidError
			require.ErrorAs(t, err, &invalid)
			require.Equal(t, c.field, invalid.Field)
			if c.is != nil {
				require.ErrorIs(t, err, c.is)
			}
		})
	}
}

func TestTxnLimits(t *testing.T) {
	full := model.Txn{Compares: make([]model.Compare, kvlimit.MaxOps), Success: make([]model.Op, kvlimit.MaxOps),
		Failure: make([]model.Op, kvlimit.MaxOps)}
	for i := range kvlimit.MaxOps {
		k := fmt.Appendf(nil, "%06d", i)
		full.Compares[i], full.Success[i], full.Failure[i] = model.Version(k).Equals(0), model.Put(k, nil), model.Get(k)
	}
	require.GreaterOrEqual(t, kvlimit.MaxOps, 10_000)
	require.NoError(t, full.Validate())
	for name, over := range map[string]model.Txn{
		"comparisons":        full.If(model.Version(key).Equals(0)),
		"success operations": full.Then(model.Get(key)),
		"failure operations": full.Else(model.Get(key)),
	} {
		require.ErrorIs(t, over.Validate(), model.ErrTooLarge, name)
	}

	require.NoError(t, model.Do(model.Nested(model.Do(full.Success[:kvlimit.MaxOps-1]...))).Validate())
	require.ErrorIs(t, model.Do(model.Nested(model.Do(full.Success...))).Validate(), model.ErrTooLarge)
	deep := model.Do(model.Get(key))
	for range kvlimit.MaxTxnDepth {
		deep = model.Do(model.Nested(deep))
	}
	require.NoError(t, deep.Validate())
	require.ErrorContains(t, model.Do(model.Nested(deep)).Validate(), "at most 8 deep")
}

// TestDuplicateWritesAreFound compares the answer with one that tries every key.
func TestDuplicateWritesAreFound(t *testing.T) {
	rng := newRand(t)
	alphabet := []string{"a", "a\x00", "a\x01", "ab", "b", "b\xff", "c", "\xff", "\xff\xff"}
	pick := func() []byte { return []byte(alphabet[rng.IntN(len(alphabet))]) }
	refused := 0
	single := func() model.Op {
		switch rng.IntN(5) {
		case 0:
			return model.Put(pick(), nil)
		case 1:
			return model.Delete(pick())
		case 2:
			return model.DeleteRange(pick(), pick())
		case 3:
			return model.DeletePrefix(pick())
		}
		return model.DeleteRange(pick(), nil)
	}
	for range 20_000 {
		var ops []model.Op
		writes := map[string]int{}
		for range 1 + rng.IntN(4) {
			op := single()
			if rng.IntN(5) == 0 {
				op = model.Nested(model.If().Then(op).Else(single()))
			}
			ops = append(ops, op)
			for _, k := range alphabet {
				if writesKey(op, []byte(k)) {
					writes[k]++
				}
			}
		}
		twice := false
		for _, n := range writes {
			twice = twice || n > 1
		}
		err := model.Do(ops...).Validate()
		if twice {
			refused++
			require.ErrorIs(t, err, model.ErrDuplicateWrite, "%v", ops)
		} else if err != nil {
			// Two intervals may overlap between the letters of the alphabet; then both are intervals.
			require.ErrorIs(t, err, model.ErrDuplicateWrite)
			require.True(t, overlapBetweenLetters(ops), "%v", ops)
		}
	}
	require.NotZero(t, refused)
}

func writesKey(op model.Op, k []byte) bool {
	if op.Kind == model.OpTxn {
		return writesKey(op.Txn.Success[0], k) || writesKey(op.Txn.Failure[0], k)
	}
	if op.Kind != model.OpDeleteRange {
		return bytes.Equal(op.Key, k)
	}
	from, to := op.Range.Bounds()
	return bytes.Compare(k, from) >= 0 && (to == nil || bytes.Compare(k, to) < 0)
}

// overlapBetweenLetters reports whether two intervals of ops have a key in common. If so, the
// greater of their start keys is one.
func overlapBetweenLetters(ops []model.Op) bool {
	var flat []model.Op
	for _, op := range ops {
		if op.Kind == model.OpTxn {
			flat = append(flat, op.Txn.Success[0], op.Txn.Failure[0])
		} else {
			flat = append(flat, op)
		}
	}
	for i, a := range flat {
		for _, b := range flat[:i] {
			if a.Kind != model.OpDeleteRange || b.Kind != model.OpDeleteRange {
				continue
			}
			from, _ := a.Range.Bounds()
			if other, _ := b.Range.Bounds(); bytes.Compare(other, from) > 0 {
				from = other
			}
			if writesKey(a, from) && writesKey(b, from) {
				return true
			}
		}
	}
	return false
}
