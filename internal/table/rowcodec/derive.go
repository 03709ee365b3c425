package rowcodec

import (
	"reflect"
	"slices"
)

// This file works on the fields at some stored paths, which are those that another program lacks.

// Clear sets the fields at these paths to zero. pointer is a *T.
func (c *Codec) Clear(pointer any, paths []string) {
	d := deriver{paths: paths}
	d.clear(&place{plan: c.plan()}, reflect.ValueOf(pointer).Elem())
}

// Derivation has a row, and what a function returns for that row after Clear. Both are a *T, or both are nil.
type Derivation struct{ Row, Result any }

// Derive updates the fields of now.Row at these paths from now.Result, and reports whether it has changed one.
// A field stays if it differs between earlier.Row and earlier.Result, because the function has then not produced it.
// Without an earlier value, as in a new element of a list, it stays unless it is zero.
func (c *Codec) Derive(now, earlier Derivation, paths []string) (changed bool) {
	valueOf := func(pointer any) reflect.Value { return reflect.Indirect(reflect.ValueOf(pointer)) }
	d := deriver{paths: paths}
	d.derive(&place{plan: c.plan()}, versions{
		row:           valueOf(now.Row),
		result:        valueOf(now.Result),
		earlier:       valueOf(earlier.Row),
		earlierResult: valueOf(earlier.Result),
	})
	return d.changed
}

// Equal reports whether two rows would read back as each other. Both are a *T.
func (c *Codec) Equal(a, b any) bool {
	return compare(c.plan(), reflect.ValueOf(a).Elem(), reflect.ValueOf(b).Elem()) == nil
}

type deriver struct {
	paths   []string
	changed bool
}

// versions has one part of a row in the four values of Derive. Each is addressable, or invalid if it is absent.
type versions struct{ row, result, earlier, earlierResult reflect.Value }

// each returns a part of the versions that are present.
func (v versions) each(part func(reflect.Value) reflect.Value) versions {
	for _, value := range []*reflect.Value{&v.row, &v.result, &v.earlier, &v.earlierResult} {
		if value.IsValid() {
			*value = part(*value)
		}
	}
	return v
}

// inner returns the place of a field or an element. Within a recursive type, that is its first occurrence.
func (at *place) inner(step string, p *plan) *place {
	return &place{FieldKind: FieldKind{Stored: joinPath(at.firstOccurrence().Stored, step)}, plan: p, outer: at}
}

func (at *place) firstOccurrence() *place {
	first := at
	for outer := at.outer; outer != nil; outer = outer.outer {
		if outer.plan.indirect().typ == at.plan.indirect().typ {
			first = outer
		}
	}
	return first
}

// selects reports whether a place is at one of the paths, or inside such a field.
func (d *deriver) selects(at *place) bool {
	return at != nil && (slices.Contains(d.paths, at.Stored) || d.selects(at.outer))
}

// pointee follows pointers. The result is invalid if one is nil.
func pointee(v reflect.Value) reflect.Value {
	for v.Kind() == reflect.Pointer {
		v = v.Elem()
	}
	return v
}

func (d *deriver) clear(at *place, v reflect.Value) {
	if v.IsValid() && d.selects(at) {
		v.SetZero()
		return
	}
	p := at.plan.indirect()
	v = pointee(v)
	switch {
	case !v.IsValid():
	case v.Kind() == reflect.Struct:
		for _, f := range p.fields {
			d.clear(at.inner("."+f.name, f.plan), f.of(v))
		}
	case p.elem == nil || p.form == formBytes:
	case v.Kind() == reflect.Map:
		for _, key := range v.MapKeys() {
			element := copyOf(v.MapIndex(key))
			d.clear(at.inner("[]", p.elem), element)
			v.SetMapIndex(key, element)
		}
	case v.Kind() == reflect.Slice, v.Kind() == reflect.Array:
		for i := range v.Len() {
			d.clear(at.inner("[]", p.elem), v.Index(i))
		}
	}
}

func (d *deriver) derive(at *place, v versions) {
	p := at.plan.indirect()
	inside := v.each(pointee)
	present := inside.row.IsValid() && inside.result.IsValid()
	// A new struct may have one field that is derived, and another that is not.
	divisible := present && p.form == formStruct && p.privateKey == ""
	switch {
	case d.selects(at) && !divisible:
		d.deriveWhole(at.plan, v)
	case !present:
	case inside.row.Kind() == reflect.Struct:
		for _, f := range p.fields {
			d.deriveField(at.inner("."+f.name, f.plan), f, inside)
		}
	case p.elem == nil || p.form == formBytes:
	case inside.row.Kind() == reflect.Map:
		d.deriveMap(at.inner("[]", p.elem), inside)
	case inside.row.Kind() == reflect.Slice, inside.row.Kind() == reflect.Array:
		d.deriveList(at.inner("[]", p.elem), inside)
	}
}

func (d *deriver) deriveWhole(p *plan, v versions) {
	if !v.row.IsValid() || !v.result.IsValid() {
		return
	}
	equal := func(a, b reflect.Value) bool { return b.IsValid() && compare(p, a, b) == nil }
	wasDerived := v.earlier.IsValid() && equal(v.earlier, v.earlierResult)
	// The other program can't set a field to zero, except by replacing the element or the pointer that holds it.
	isNew := v.row.IsZero() && (!v.earlier.IsValid() || !v.earlier.IsZero())
	if (wasDerived || isNew) && !equal(v.row, v.result) {
		v.row.Set(v.result)
		d.changed = true
	}
}

// deriveField takes a field behind an embedded pointer that is nil for zero.
func (d *deriver) deriveField(at *place, f *field, structs versions) {
	v := structs.each(func(s reflect.Value) reflect.Value {
		if part := f.of(s); part.IsValid() {
			return part
		}
		return f.plan.zero()
	})
	d.derive(at, v)
	if !f.of(structs.row).IsValid() && !v.row.IsZero() {
		f.allocate(structs.row).Set(v.row)
	}
}

func (d *deriver) deriveMap(at *place, maps versions) {
	for _, key := range maps.row.MapKeys() {
		v := maps.each(func(m reflect.Value) reflect.Value {
			if element := m.MapIndex(key); element.IsValid() {
				return copyOf(element)
			}
			return reflect.Value{}
		})
		d.derive(at, v)
		maps.row.SetMapIndex(key, v.row)
	}
}

func (d *deriver) deriveList(at *place, lists versions) {
	results := d.pairs(at, lists.row, lists.result, true)
	earlier := d.pairs(at, lists.row, lists.earlier, false)
	var earlierResults []int
	if lists.earlier.IsValid() {
		earlierResults = d.pairs(at, lists.earlier, lists.earlierResult, true)
	}
	for i := range lists.row.Len() {
		v := versions{row: lists.row.Index(i), result: elementAt(lists.result, results[i])}
		if j := earlier[i]; j != unmatched {
			v.earlier = lists.earlier.Index(j)
			v.earlierResult = elementAt(lists.earlierResult, earlierResults[j])
		}
		d.derive(at, v)
	}
}

func elementAt(list reflect.Value, i int) reflect.Value {
	if i == unmatched {
		return reflect.Value{}
	}
	return list.Index(i)
}

// pairs returns, for each element of list, its index in other, which may be invalid. As for a put, an element is the
// same if it is unchanged or has the same ID. If other isResult of the function, an element that this has changed in
// its place is the same too.
func (d *deriver) pairs(at *place, list, other reflect.Value, isResult bool) []int {
	if !other.IsValid() {
		return slices.Repeat([]int{unmatched}, list.Len())
	}
	from, _ := matchElements(at.plan.indirect(), d.cleared(at, other), d.cleared(at, list))
	if !isResult || other.Len() != list.Len() {
		return from
	}
	taken := make([]bool, len(from))
	for _, j := range from {
		if j != unmatched {
			taken[j] = true
		}
	}
	for i, j := range from {
		if j == unmatched && !taken[i] {
			from[i] = i
		}
	}
	return from
}

// cleared returns the elements of a list without the selected fields. It does not change the list.
func (d *deriver) cleared(at *place, list reflect.Value) []*node {
	p := at.plan
	nodes := make([]*node, list.Len())
	for i := range nodes {
		nodes[i] = &node{raw: []byte(p.format.null())}
		element := p.zero()
		// The elements come from rows that were decoded or stored. One that fails all the same counts as null.
		if _, err := p.decode(storedForm(p, list.Index(i)), element); err != nil {
			continue
		}
		d.clear(at, element)
		if data := storedForm(p, element); data != nil {
			nodes[i] = p.format.parse(data)
		}
	}
	return nodes
}
