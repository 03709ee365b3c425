package source

import (
	"bytes"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// Join returns prefix followed by an encoded key.
func Join(prefix string, key []byte) []byte {
	return append(append(make([]byte, 0, len(prefix)+len(key)), prefix...), key...)
}

// Successor returns the smallest key that is greater than key.
func Successor(key []byte) []byte { return append(bytes.Clone(key), 0) }

// Bound cuts the bound of a range. Keys are shorter than the limit, so it selects the same keys.
func Bound(key []byte) []byte { return key[:min(len(key), kvlimit.MaxBoundBytes)] }

// StartingAt selects up to limit keys under prefix, from prefix+first on.
func StartingAt(prefix string, first []byte, limit int) model.RangeOptions {
	return model.RangeOptions{From: Bound(Join(prefix, first)), To: model.PrefixEnd([]byte(prefix)), Limit: limit}
}

// replacePrefix returns the keys of items with another prefix.
func replacePrefix(items []model.Item, old, new string) [][]byte {
	keys := make([][]byte, len(items))
	for i, item := range items {
		keys[i] = Join(new, item.Key[len(old):])
	}
	return keys
}
