package table

import (
	"bytes"
	"errors"
	"iter"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// Prefetch reads rows together, so that Get and Delete need no round trip for each of them. Neither
// do Put and Create, except for a new value in a unique index; see PutAll. Like [txn.Tx.Prefetch], it
// changes no result.
func (t *Table[K, V]) Prefetch(tx *txn.Tx, keys ...K) {
	prefetchKeys(t.core, tx, keys)
}

func prefetchKeys[K any](t *core, tx *txn.Tx, keys []K) {
	var storeKeys [][]byte
	for _, key := range keys {
		if storeKey, err := storeKeyOf(t, key); err == nil { // Get reports an invalid key.
			storeKeys = append(storeKeys, storeKey)
		}
	}
	t.prefetchRows(tx, storeKeys)
}

// PutAll is like a Put of each row in turn, but reads what the indexes need in a few round trips. It
// takes all rows from the sequence before it writes the first, unless they exceed a transaction's limits.
// It ends the sequence once the transaction has failed. For any number of rows, use [Bound.Load].
func (t *Table[K, V]) PutAll(tx *txn.Tx, rows iter.Seq2[K, V]) {
	t.PutAllWith(tx, rows, PutOptions{})
}

// PutAllWith is PutAll with options for each row.
func (t *Table[K, V]) PutAllWith(tx *txn.Tx, rows iter.Seq2[K, V], opts PutOptions) {
	tx.Fail(t.core.putAll(tx, encodeRows(t.core, pointersTo(rows), opts), opts))
}

func (t *core) putAll(tx *txn.Tx, rows iter.Seq2[encodedRow, error], opts PutOptions) error {
	if err := tx.Err(); err != nil {
		return err
	}
	var waiting []encodedRow
	full := txscope.EntryLimit(tx.Internal().DB)
	size := 0
	for row, err := range rows {
		if err != nil {
			return err
		}
		waiting = append(waiting, row)
		size += len(row.storeKey) + len(row.data)
		if size <= full && len(waiting) <= kvlimit.MaxOps {
			continue
		}
		// Only the transaction can tell whether it is too large, because rows may replace each other.
		if _, err := t.putRows(tx, waiting, opts); err != nil {
			return err
		}
		waiting = nil
		size = 0
	}
	_, err := t.putRows(tx, waiting, opts)
	return err
}

// prefetchPuts reads ahead for puts of these rows.
func (t *core) prefetchPuts(tx *txn.Tx, rows []encodedRow, opts PutOptions) error {
	if !prefetches(tx) || len(rows) == 0 {
		return nil
	}
	return tx.Internal().Write(t.name, func() error {
		c, err := t.registerPut(tx)
		if err != nil && !errors.Is(err, errUnconverted) { // A put may replace the row that stops a conversion.
			return err
		}
		var plan readPlan
		for _, row := range rows {
			t.planWrite(&plan, c, row.storeKey, row.data)
			if opts.KeepTTL || opts.TTL != 0 || tx.Internal().Leased[string(row.storeKey)] {
				rowKey := t.rowKey(row.storeKey)
				plan.keys = append(plan.keys, row.storeKey, join(t.deadlines, rowKey), join(t.ttls, rowKey))
			}
		}
		plan.fetch(tx)
		return nil
	})
}

// prefetches reports whether the reads of tx may cost round trips.
func prefetches(tx *txn.Tx) bool { return tx.Err() == nil && !txscope.IsEmbedded(tx.Internal().DB) }

// prefetch reads keys in one request, so that from.get needs no round trip for them.
func prefetch(from source, keys [][]byte) error {
	switch s := from.(type) {
	case *snapshot:
		return s.prefetch(keys)
	case inTx:
		if prefetches(s.tx) {
			s.reader().Prefetch(keys, nil)
		}
	}
	return nil
}

// readPlan has the keys that a transaction is about to read, and the prefixes that it expects to be empty.
type readPlan struct{ keys, prefixes [][]byte }

func (p *readPlan) fetch(tx *txn.Tx) {
	slices.SortFunc(p.keys, bytes.Compare) // Indexes may share a reference.
	tx.Internal().Reader.Prefetch(slices.CompactFunc(p.keys, bytes.Equal), p.prefixes)
}

// peek returns an item that was prefetched, or zero, in order to plan further reads. It causes no conflict.
func peek(tx *txn.Tx, key []byte) model.Item {
	if model.ValidateKey(key) != nil { // A get would fail the transaction.
		return model.Item{}
	}
	item, _, _ := inTx{tx}.untracked().get(key) // An error is kept in tx.
	return item
}

// addLookups adds the reads that find the holders of values in a unique index.
func (p *readPlan) addLookups(keys indexKeys, values []string) {
	for _, value := range values {
		if keys.ByValue() {
			p.keys = append(p.keys, keys.ValuePrefix(value))
		}
		if !keys.OneKeyPerValue() {
			p.prefixes = append(p.prefixes, keys.ValuePrefix(value))
		}
	}
}

// planWrite adds what a put or delete of a row reads. data is the new value, or nil if there is none yet.
func (t *core) planWrite(plan *readPlan, c catalog, storeKey, data []byte) {
	rowKey := t.rowKey(storeKey)
	if c.TTL {
		plan.keys = append(plan.keys, join(t.ttls, rowKey))
	}
	if isMarked(c) {
		plan.keys = append(append(plan.keys, storeKey), t.markKeys(storeKey)...)
	}
	unique := false
	for name, r := range c.Indexes {
		if !r.Maintained() {
			continue
		}
		keys := t.indexKeys(name, r)
		plan.keys = append(plan.keys, keys.ReferenceKey(rowKey))
		if x := findIndex(t.declaredIndexes(), name); x != nil && x.Unique && data != nil {
			unique = true
			values, _ := t.valuesOfRow(x, model.Item{Key: storeKey, Value: data}) // The put reports an error.
			plan.addLookups(keys, values)
		}
	}
	keeps := data != nil && t.lacksFields(c)
	if unique || keeps {
		plan.keys = append(plan.keys, storeKey)
	}
	if keeps && c.TTL {
		plan.keys = append(plan.keys, join(t.deadlines, rowKey))
	}
}

// planExpiry adds what a check of a stored row's deadline reads.
func (t *core) planExpiry(plan *readPlan, row model.Item) {
	if row.Lease != 0 {
		plan.keys = append(plan.keys, join(t.deadlines, t.rowKey(row.Key)))
	}
}

// prefetchWrite reads ahead for a put or delete of one row.
func (t *core) prefetchWrite(tx *txn.Tx, c catalog, storeKey, data []byte) {
	if prefetches(tx) && !t.prefetchListed(tx, c, storeKey) {
		var plan readPlan
		t.planWrite(&plan, c, storeKey, data)
		plan.fetch(tx)
	}
}

// prefetchRows reads ahead for reads and writes of rows. It goes by the last catalog that the table
// has parsed: reading that here would cause conflicts, and fail for a user who may only read rows.
func (t *core) prefetchRows(tx *txn.Tx, storeKeys [][]byte) {
	if !prefetches(tx) || len(storeKeys) == 0 {
		return
	}
	_ = t.checkEncodingAt(inTx{tx}, 0) // It parses the catalog on first use. An error is kept in tx.
	var c catalog
	if last := t.statesAt(inTx{tx}).parsed.Load(); last != nil && !t.stateAt(inTx{tx}).rowsOnly.Load() {
		c = last.catalog
	}
	var plan readPlan
	for _, storeKey := range storeKeys {
		plan.keys = append(plan.keys, storeKey)
		plan.keys = append(plan.keys, t.settledKeys(inTx{tx}, storeKey)...)
		if c.TTL {
			plan.keys = append(plan.keys, join(t.deadlines, t.rowKey(storeKey)))
		}
		if !tx.Internal().ReadOnly {
			t.planWrite(&plan, c, storeKey, nil)
		}
	}
	plan.fetch(tx)
}

func (t *core) storeKeys(rowKeys [][]byte) (keys [][]byte) {
	for _, rowKey := range rowKeys {
		keys = append(keys, join(t.rows, rowKey))
	}
	return keys
}

// relatedKeys returns the keys that a loop reads for an item.
type relatedKeys = func(model.Item) [][]byte

// scanAhead is from.scan. In a transaction, it also prefetches the keys that related returns for the
// upcoming items.
func scanAhead(from source, opts model.RangeOptions, related relatedKeys) iter.Seq2[[]model.Item, error] {
	if s, ok := from.(interface{ reader() txscope.Reader }); ok {
		if _, db := from.store(); !txscope.IsEmbedded(db) {
			return oneByOne(s.reader().Range(opts, related))
		}
	}
	return from.scan(opts)
}

// related returns a function for scanAhead, which lists what a query reads for one of its stored items.
func (q *selection) related(from source, v *view) relatedKeys {
	list := listRows(from)
	return func(item model.Item) (keys [][]byte) {
		storeKey := item.Key
		if q.index != nil {
			_, rowKey := v.layout.Split(item)
			storeKey = join(q.table.rows, rowKey)
		}
		if !v.KeysOnly {
			list(model.Item{Key: storeKey, Value: item.Value, Lease: item.Lease})
		}
		if q.index != nil && !v.KeysOnly {
			keys = append(keys, storeKey)
		}
		if item.Lease != 0 && !q.table.stateAt(from).rowsOnly.Load() { // An entry has the lease of its row.
			keys = append(keys, join(q.table.deadlines, q.table.rowKey(storeKey)))
		}
		return keys
	}
}
