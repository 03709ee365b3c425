package source

import (
	"bytes"
	"iter"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// Prefetches reports whether the reads of tx may cost round trips.
func Prefetches(tx *txn.Tx) bool { return tx.Err() == nil && !txscope.IsEmbedded(tx.Internal().DB) }

// Prefetch reads keys in one request, so that from.Get needs no round trip for them.
func Prefetch(from Source, keys [][]byte) error {
	switch s := from.(type) {
	case *Snapshot:
		return s.prefetch(keys)
	case InTx:
		if Prefetches(s.Tx) {
			s.reader().Prefetch(keys, nil)
		}
	}
	return nil
}

// ReadPlan has the keys that a transaction is about to read, and the prefixes that it expects to be empty.
type ReadPlan struct{ Keys, prefixes [][]byte }

// Fetch makes the planned reads together.
func (p *ReadPlan) Fetch(tx *txn.Tx) {
	slices.SortFunc(p.Keys, bytes.Compare) // Indexes may share a reference.
	tx.Internal().Reader.Prefetch(slices.CompactFunc(p.Keys, bytes.Equal), p.prefixes)
}

// Peek returns an item that was prefetched, or zero, in order to plan further reads. It causes no conflict.
func Peek(tx *txn.Tx, key []byte) model.Item {
	if model.ValidateKey(key) != nil { // A get would fail the transaction.
		return model.Item{}
	}
	item, _, _ := In(tx).Untracked().Get(key) // An error is kept in tx.
	return item
}

// AddLookups adds the reads that find the holders of values in a unique index.
func (p *ReadPlan) AddLookups(keys tablecatalog.Layout, values []string) {
	for _, value := range values {
		if keys.ByValue() {
			p.Keys = append(p.Keys, keys.ValuePrefix(value))
		}
		if !keys.OneKeyPerValue() {
			p.prefixes = append(p.prefixes, keys.ValuePrefix(value))
		}
	}
}

// RelatedKeys returns the keys that a loop reads for an item.
type RelatedKeys = func(model.Item) [][]byte

// ScanAhead is from.Scan. In a transaction, it also prefetches the keys that related returns for the
// upcoming items.
func ScanAhead(from Source, opts model.RangeOptions, related RelatedKeys) iter.Seq2[[]model.Item, error] {
	if s, ok := from.(interface{ reader() txscope.Reader }); ok {
		if _, db := from.Store(); !txscope.IsEmbedded(db) {
			return oneByOne(s.reader().Range(opts, related))
		}
	}
	return from.Scan(opts)
}
