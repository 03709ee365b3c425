package model_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

var key = []byte("k")

func TestCompareRefusesWhatItCannotDo(t *testing.T) {
	for name, c := range map[string]model.Compare{
		"no key":          model.Version(nil).Equals(1),
		"long key":        model.Version(make([]byte, kvlimit.MaxKeyBytes+1)).Equals(1),
		"no target":       {Operator: kvop.Equal, Key: key},
		"unknown target":  {Target: 10, Operator: kvop.Equal, Key: key},
		"no operator":     {Target: kvop.TargetMod, Key: key},
		"fifth operator":  {Target: kvop.TargetMod, Operator: 5, Key: key},
		"number of value": {Target: kvop.TargetValue, Operator: kvop.Equal, Key: key, Number: 1},
		"end of one key":  {Target: kvop.TargetMod, Operator: kvop.Equal, Key: key, To: key},
		"long end":        model.Version(key).Equals(0).ForRange(make([]byte, kvlimit.MaxBoundBytes+1)),
		"value of number": {Target: kvop.TargetMod, Operator: kvop.Equal, Key: key, Value: []byte("v")},
	} {
		t.Run(name, func(t *testing.T) {
			var invalid *model.InvalidError
			require.ErrorAs(t, c.Validate(), &invalid)
		})
	}
}

func TestNamesAreForPeople(t *testing.T) {
	require.Equal(t, "version create mod value target(10)", fmt.Sprint(kvop.TargetVersion, " ",
		kvop.TargetCreate, " ", kvop.TargetMod, " ", kvop.TargetValue, " ", model.Target(10)))
	require.Equal(t, "= != < > operator(9)",
		fmt.Sprint(kvop.Equal, " ", kvop.NotEqual, " ", kvop.Less, " ", kvop.Greater, " ", model.Operator(9)))
	require.Equal(t, "put delete delete range get range op(9)", fmt.Sprint(model.OpPut, " ", model.OpDelete, " ",
		model.OpDeleteRange, " ", model.OpGet, " ", model.OpRange, " ", model.OpKind(9)))
	require.Equal(t, "linearizable local level(9)", fmt.Sprint(model.Linearizable, " ", model.Local, " ", model.ReadLevel{Kind: 9}))
}
