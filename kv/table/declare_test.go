package table

import (
	"math/big"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestInvalidDeclarationsPanic(t *testing.T) {
	same := func(s string) string { return s }
	numbers := New[int, string]("numbers")
	Index(numbers, "taken", same)
	for want, declare := range map[string]func(){
		`found "row"`:           func() { New[string, int]("a/row/b") },
		`found ""`:              func() { New[string, int]("") },
		`found "x y"`:           func() { Index(numbers, "x y", same) },
		"found float64":         func() { New[struct{ F float64 }, int]("t") },
		"found *int":            func() { Index(numbers, "p", func(string) *int { return nil }) },
		"As16() of a netip":     func() { Index(New[int, int]("t"), "i", func(int) (a netip.Addr) { return a }) },
		"number of cents":       func() { Index(New[int, int]("t"), "i", func(int) *big.Rat { return nil }) },
		"only exported fields":  func() { New[struct{ n int }, int]("t") },
		"only those are stored": func() { New[string, *struct{ n int }]("t") },
		"declared twice":        func() { Index(numbers, "taken", same) },
	} {
		func() {
			defer func() { require.Contains(t, recover(), want) }()
			declare()
		}()
	}
}

type onlyJSON struct{ text []byte }

func (v onlyJSON) MarshalJSON() ([]byte, error) { return v.text, nil }

type onlyBinary struct{ data []byte }

func (v onlyBinary) MarshalBinary() ([]byte, error) { return v.data, nil }

func TestAMarshalingMethodCountsOnlyForItsOwnCodec(t *testing.T) {
	require.Panics(t, func() { New[string, onlyJSON]("t") })
	require.Panics(t, func() { NewWith[string, onlyBinary]("t", Options{Codec: JSON{}}) })
	require.NotPanics(t, func() { New[string, onlyBinary]("t") })
	require.NotPanics(t, func() { NewWith[string, onlyJSON]("t", Options{Codec: JSON{}}) })
}
