package table

import (
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/table/rowcodec"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// A string with only a marshaling method can have a second spelling: release 0.7 stored the input Ann@x as ann@x, and
// later ones store it as it is. A unique index looks up both, or it would accept the same input a second time.

// respell returns the second spelling of a row's value, or nil if it has none or no index needs it.
func (t *core) respell(value any) *rowcodec.Spelling {
	builtin, ok := t.codec.(*rowcodec.Codec)
	if !ok || !slices.ContainsFunc(t.declaredIndexes(), func(x *index) bool { return x.Unique }) {
		return nil
	}
	return builtin.Respell(value)
}

// respelledValues returns the index values of a row's second spelling, which may be nil.
func (t *core) respelledValues(x *index, storeKey []byte, respelled *rowcodec.Spelling) []string {
	if respelled == nil {
		return nil
	}
	// The index function need not expect this spelling. If it fails or panics, no stored row has that spelling.
	defer func() { _ = recover() }()
	values, _ := t.valuesOfRow(x, model.Item{Key: storeKey, Value: respelled.Data})
	return values
}

// checkBothSpellings calls check for the row that is being written, and for its second spelling, which may be nil.
func (t *core) checkBothSpellings(
	tx *txn.Tx, x *index, change *entryChange, respelled *rowcodec.Spelling, check uniqueCheck,
) error {
	if err := check(tx, x, change); err != nil || respelled == nil {
		return err
	}
	values := t.respelledValues(x, join(t.rows, change.rowKey), respelled)
	if containsAll(values, change.new) {
		return nil // No value is respelled. Any others come from a condition in the index function.
	}
	for _, value := range values {
		if contains(change.new, value) {
			continue
		}
		probe := *change
		probe.new = []string{value}
		refusal := check(tx, x, &probe)
		if duplicate, ok := errors.AsType[*DuplicateError](refusal); ok {
			if repeats, err := t.repeatsInput(tx, x, change, respelled, value, duplicate.Other); err != nil || !repeats {
				refusal = err
			}
		}
		if refusal != nil {
			return refusal
		}
	}
	return nil
}

// repeatsInput reports whether a write newly stores what the row holder has in its second spelling, with this value.
func (t *core) repeatsInput(
	tx *txn.Tx, x *index, change *entryChange, respelled *rowcodec.Spelling, value string, holder any,
) (bool, error) {
	holderKey, err := t.storeKey(holder)
	if err != nil {
		return false, err
	}
	other, _, err := t.getRow(inTx{tx}, holderKey)
	if err != nil || !respelled.OccursIn(other.Value) {
		return false, err // An index function may return a default for a spelling that it doesn't know.
	}
	row, found, err := t.getRow(inTx{tx}, join(t.rows, change.rowKey))
	if err != nil {
		return false, err
	}
	if !found {
		return true, nil
	}
	// A table can already have both spellings, and those rows must stay writable.
	old := t.decode(row)
	if old.err != nil {
		return !containsAll(change.old.Values, change.new), nil
	}
	had, _ := t.valuesOfRow(x, row)
	return !containsAll(had, change.new) && !contains(t.respelledValues(x, row.Key, t.respell(old.value)), value), nil
}

func containsAll(sorted, values []string) bool {
	return !slices.ContainsFunc(values, func(value string) bool { return !contains(sorted, value) })
}
