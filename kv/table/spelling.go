package table

import (
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/table/rowcodec"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// A string with only a marshaling method can have a second spelling: release 0.7 stored the input Ann@x as ann@x, and
// later ones store it as it is. A unique index looks up both, or it would accept the same input a second time.

// respell returns the encoding of a value in its second spelling, or nil if it has none or no index needs it.
func (t *core) respell(value any) []byte {
	builtin, ok := t.codec.(*rowcodec.Codec)
	if !ok || !slices.ContainsFunc(t.declaredIndexes(), func(x *index) bool { return x.Unique }) {
		return nil
	}
	return builtin.Respell(value)
}

// respelledValues returns the index values for a result of respell.
func (t *core) respelledValues(x *index, storeKey, respelled []byte) []string {
	if respelled == nil {
		return nil
	}
	values, _ := t.valuesOfRow(x, model.Item{Key: storeKey, Value: respelled}) // No release stored a row that fails.
	return values
}

// checkSecondSpellings is checkEntries for change.respelled. It returns added together with the new ones among those.
func (t *core) checkSecondSpellings(tx *txn.Tx, x *index, change *entryChange, added []string) ([]string, error) {
	row, found, err := t.getRow(inTx{tx}, join(t.rows, change.rowKey))
	if err != nil {
		return added, err
	}
	// Release 0.8 accepted both spellings, and its rows must stay writable.
	var had, hadRespelled []string
	if found {
		had, _ = t.valuesOfRow(x, row) // A row that can't be decoded has no values.
		if old := t.decode(row); old.err == nil {
			hadRespelled = t.respelledValues(x, row.Key, t.respell(old.value))
		}
	}
	for _, value := range change.respelled {
		if contains(change.new, value) || contains(had, value) || contains(hadRespelled, value) {
			continue
		}
		added = append(added, value)
		if err == nil && change.record.Maintained() {
			err = t.checkHolders(inTx{tx}, x, change.keys, change.rowKey, value)
		}
	}
	slices.Sort(added)
	return added, err
}
