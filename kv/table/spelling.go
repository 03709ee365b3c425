package table

import (
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/table/rowcodec"
	"github.com/ledgerkv/ledgerkv/internal/table/tablekey"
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

// secondSpellings returns the values that a change must look up besides its own. respelled may be nil.
func (t *core) secondSpellings(x *index, change *entryChange, respelled *rowcodec.Spelling) []string {
	values := t.respelledValues(x, join(t.rows, change.rowKey), respelled)
	if len(values) == 0 || containsAll(values, change.new) {
		return nil // No value is respelled. Any others come from a condition in the index function.
	}
	// A value that differs in more than the spelling of its strings comes from a condition in the index function.
	unify := spellingUnifier(respelled)
	own := map[string]bool{}
	for _, value := range change.new {
		own[unify.Replace(value)] = true
	}
	return slices.DeleteFunc(values, func(value string) bool {
		return contains(change.new, value) || !own[unify.Replace(value)]
	})
}

// spellingUnifier replaces both spellings of a string, in an encoded index value, with the same one.
func spellingUnifier(respelled *rowcodec.Spelling) *strings.Replacer {
	unified := map[string]string{}
	for text, form := range respelled.Strings {
		if text == "" { // It can't be searched for.
			text, form = form, text
		}
		unified[text] = form
		unified[form] = form
	}
	delete(unified, "")
	longestFirst := func(a, b string) int { return len(b) - len(a) } // One string may be a part of another.
	var pairs []string
	for _, text := range slices.SortedFunc(maps.Keys(unified), longestFirst) {
		pairs = append(pairs, asInIndex(text), asInIndex(unified[text]))
	}
	return strings.NewReplacer(pairs...)
}

// asInIndex escapes a string as an index value does.
func asInIndex(text string) string {
	terminated, _ := tablekey.AppendField(nil, classString, reflect.ValueOf(text), true) // Any string is valid.
	return string(terminated[:len(terminated)-1])
}

// addsValue reports whether a change gives its row a new index value. It reads only what checkEntries reads.
func (t *core) addsValue(tx *txn.Tx, x *index, change *entryChange) (bool, error) {
	had := change.old.Values
	if !change.indexed || change.oldLease != 0 {
		row, found, err := t.getRow(inTx{tx}, join(t.rows, change.rowKey))
		if err != nil || !found { // An expired row keeps its entries, but has no claim to their values.
			return len(change.new) > 0, err
		}
		if !change.indexed {
			had, _ = t.valuesOfRow(x, row) // A row that can't be decoded has no values.
		}
	}
	return !containsAll(had, change.new), nil
}

// checkBothSpellings calls check for the row that is being written, and for its second spelling, which may be nil.
func (t *core) checkBothSpellings(
	tx *txn.Tx, x *index, change *entryChange, respelled *rowcodec.Spelling, check uniqueCheck,
) error {
	if err := check(tx, x, change); err != nil || respelled == nil {
		return err
	}
	if adds, err := t.addsValue(tx, x, change); err != nil || !adds {
		return err
	}
	for _, value := range t.secondSpellings(x, change, respelled) {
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
	return old.err != nil || !contains(t.respelledValues(x, row.Key, t.respell(old.value)), value), nil
}

func containsAll(sorted, values []string) bool {
	return !slices.ContainsFunc(values, func(value string) bool { return !contains(sorted, value) })
}
