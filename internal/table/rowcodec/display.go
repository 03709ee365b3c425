package rowcodec

import (
	"reflect"
	"slices"
)

// hasDisplayForm reports whether v is stored itself only because its normal form may be meant for display.
// A mask is not a normal form, so an index never causes one to be stored.
func (p *plan) hasDisplayForm(v reflect.Value) bool {
	return p.choice == untagged && p.displays(v) && p.changes(v) && p.normalizes(v)
}

// displayForms selects the strings that an encoder writes in their display form. The zero value selects none.
type displayForms struct {
	selects func(*field) bool
	// current is the innermost field that is being written. It is nil outside any struct.
	current *field
}

func (d displayForms) includes(p *plan, v reflect.Value) bool {
	return d.selects != nil && p.hasDisplayForm(v) && d.selects(d.current)
}

// withIndexedForms returns data, the result of store, with display forms in the fields where they change the
// row's index entries. Releases 0.6 and 0.7 index those forms, so unique indexes and queries expect them. The row must
// hold them too, because every release checks an entry against its row.
func (p *plan) withIndexedForms(v reflect.Value, data []byte, sameEntries func(a, b []byte) bool) ([]byte, error) {
	var fields []*field
	result, err := p.encodeWithForms(v, func(f *field) bool {
		if !slices.Contains(fields, f) {
			fields = append(fields, f)
		}
		return true
	})
	if err == nil && sameEntries(data, result) {
		return data, nil
	}
	if second, _ := p.marshalAgain(v, nil); second == nil {
		return data, nil // There is no exact encoding, so the methods have written all of data.
	}
	if err != nil {
		return nil, err
	}
	// Only calling the index functions shows which fields they use.
	keepsValue := map[*field]bool{}
	for _, tried := range fields {
		other, err := p.encodeWithForms(v, func(f *field) bool { return f != tried && !keepsValue[f] })
		if err == nil && sameEntries(other, result) {
			keepsValue[tried] = true
			result = other
		}
	}
	if p.format == jsonFormat {
		return result, nil // It writes a map's string keys without their methods.
	}
	// Two keys of a map may have the same display form, which would lose an element.
	return result, planWith(p.typ, p.format, storeMethods).readBack(result, v)
}

// encodeWithForms is the exact attempt, with display forms in the selected fields.
func (p *plan) encodeWithForms(v reflect.Value, selects func(*field) bool) ([]byte, error) {
	forms := displayForms{selects: selects}
	if p.format == jsonFormat {
		j := jsonEncoder{forms: forms}
		return j.value(p, v, maxPartDepth)
	}
	e := encoder{attempt: exact, forms: forms}
	data, _, err := e.encode(p, v)
	return data, err
}
