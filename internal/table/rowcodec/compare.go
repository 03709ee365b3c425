package rowcodec

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"
)

// compare fails unless read equals written, as the package comment defines it. Both are addressable.
func compare(p *plan, written, read reflect.Value) error {
	switch {
	case !p.isCustomScalar():
	case p.equalScalars(written, read):
		return nil
	case p.mayChange(written):
		return compareChanged(p, written, read)
	}
	equal, decided := p.askEqual(written, read)
	switch kind := written.Kind(); {
	case decided && !equal:
		return fmt.Errorf("this %v would read back as a value that its Equal or Cmp method finds different; "+
			"use a type whose marshaling methods store all of it", p.typ)
	case decided:
	case p.selfCoded || (p.opaque && p.privateKey == jsonKey):
		return compareSelfCoded(p, written, read)
	case p.typ == timeType || (p.opaque && isTime(p.typ)):
		equal = timeIn(written).Equal(*timeIn(read))
		if !equal && !timeIn(read).IsZero() {
			return errors.New("the time would read back as another instant; convert it to UTC")
		}
	case kind == reflect.Struct:
		return compareStructs(p, written, read)
	case (kind == reflect.Pointer || kind == reflect.Interface) && !written.IsNil() && !read.IsNil():
		if kind == reflect.Pointer {
			return compare(p.elem, written.Elem(), read.Elem())
		}
		if p.typ != errorType {
			return compareDynamic(p, written, read)
		}
		equal = written.Interface().(error).Error() == read.Interface().(error).Error()
	case kind == reflect.Interface:
		return compareDynamic(p, written, read)
	case p.form == formBytes:
		equal = bytes.Equal(written.Bytes(), read.Bytes())
	case kind == reflect.Slice || kind == reflect.Array:
		return compareLists(p, written, read)
	case kind == reflect.Map:
		return compareMaps(p, written, read)
	case kind == reflect.Func:
		equal = written.IsNil() == read.IsNil()
	default:
		equal = written.Equal(read) || (isNaN(written) && isNaN(read))
	}
	if !equal {
		return differs(p, written)
	}
	return nil
}

// askEqual compares by the type's own Equal or Cmp method. It leaves types that are stored field by field
// undecided, because their method may look only at an ID, or at fields that are excluded.
func (p *plan) askEqual(written, read reflect.Value) (equal, decided bool) {
	if p.equal == nil || (p.form != formCustom && !p.opaque) {
		return false, false
	}
	defer func() { _ = recover() }() // The method may panic on an unset value, which decides nothing.
	// Some methods normalize their receiver, so it must not be the caller's value.
	if reflect.DeepEqual(written.Addr().Interface(), read.Addr().Interface()) || p.equal(read, written) {
		return true, true
	}
	if sameContent(written, read, visited{}) || p.holdsEqualValues(written, read) {
		return true, true
	}
	return false, p.equal(read, copyOf(read)) // A NaN or an SQL null differs even from itself.
}

// holdsEqualValues reports whether p is a generic struct whose fields, private ones included, are all equal.
// The Equal method of a type such as Option[T] can't know the rules of T, so it compares representations, and
// would refuse a time for its monotonic reading.
func (p *plan) holdsEqualValues(written, read reflect.Value) bool {
	if p.typ.Kind() != reflect.Struct || !strings.Contains(p.typ.Name(), "[") {
		return false
	}
	for _, f := range slices.Concat(p.members, p.private) {
		value := f.of(written)
		held := p.held(value.Type())
		// These fields may lead into a cycle, which compare would follow forever.
		if indirect(held.typ) == p.typ || encodingOf(held, value) == nil {
			return false
		}
		if compare(held, value, f.of(read)) != nil {
			return false
		}
	}
	return true
}

func isNaN(v reflect.Value) bool { return v.CanFloat() && math.IsNaN(v.Float()) }

func differs(p *plan, written reflect.Value) error {
	if p.format == jsonFormat && written.Kind() == reflect.String && !utf8.ValidString(written.String()) {
		return errInvalidUTF8
	}
	return fmt.Errorf("this %v would not read back as written; %s", p.typ, p.format.remedy())
}

func compareStructs(p *plan, written, read reflect.Value) error {
	for _, f := range p.private {
		if p.opaque && !reflect.DeepEqual(f.of(written).Interface(), f.of(read).Interface()) {
			return fmt.Errorf("the private fields of %v would be lost; %s", p.typ, p.format.remedy())
		}
	}
	for _, f := range p.members {
		err := compareField(f, f.of(written), f.of(read))
		if err == nil {
			continue
		}
		if m := p.format.marshaler(p.typ); p.form == formCustom && m != nil && !m.declaredBy(p.typ) && !f.embedded {
			err = fmt.Errorf("it would be lost, because %v inherits the marshaling method of its embedded %s; "+
				"give that field a name", p.typ, m.source(p.typ).Name)
		}
		return inField(f.goName, err)
	}
	return nil
}

func compareField(f *field, written, read reflect.Value) error {
	if !f.embedded || f.plan.form != formPointer || written.IsNil() == read.IsNil() {
		return compare(f.plan, written, read)
	}
	if written.IsNil() {
		return compare(f.plan.elem, f.plan.elem.zero(), read.Elem())
	}
	if embedsItself(f.plan.elem.typ, nil) {
		return differs(f.plan, written) // It may be a cycle.
	}
	return compare(f.plan.elem, written.Elem(), f.plan.elem.zero())
}

func compareLists(p *plan, written, read reflect.Value) error {
	if written.Len() != read.Len() {
		return differs(p, written)
	}
	for i := range written.Len() {
		if err := compare(p.elem, written.Index(i), read.Index(i)); err != nil {
			return inElement(i, err)
		}
	}
	return nil
}

func compareMaps(p *plan, written, read reflect.Value) error {
	if written.Len() != read.Len() {
		return differs(p, written)
	}
	if p.skipsChosenMethods(written) {
		return fmt.Errorf("JSON writes a map's string keys without their methods, so it can't apply store=methods to "+
			"this %v; use keys that their methods don't change, or the tag `table:\"store=value\"`", p.key.typ)
	}
	// Keys such as times read back equal but not ==, so they are found by their encoding.
	identity := func(key reflect.Value) any {
		if p.key.exact() {
			return key.Interface()
		}
		if p.key.isCustomScalar() && written.MapIndex(key).IsValid() && read.MapIndex(key).IsValid() {
			return key.Interface() // Methods that hide a key give all keys one encoding.
		}
		return string(encodingOf(p.key, copyOf(key)))
	}
	type pair struct{ key, elem reflect.Value }
	pairs := make(map[any]pair, read.Len())
	for key, elem := range read.Seq2() {
		pairs[identity(key)] = pair{copyOf(key), copyOf(elem)}
	}
	for key, elem := range written.Seq2() {
		found, ok := pairs[identity(key)]
		if !ok && p.key.isCustomScalar() {
			changed, _ := p.key.throughMethods(copyOf(key)) // The unmarshaling method may normalize it.
			found, ok = pairs[identity(changed)]
		}
		if !ok {
			return inElement(key, differs(p.key, key))
		}
		err := compare(p.key, copyOf(key), found.key)
		if err == nil {
			err = compare(p.elem, copyOf(elem), found.elem)
		}
		if err != nil {
			return inElement(key, err)
		}
	}
	return nil
}

// compareSelfCoded allows methods to normalize a value and to drop caches.
func compareSelfCoded(p *plan, written, read reflect.Value) error {
	if reflect.DeepEqual(written.Addr().Interface(), read.Addr().Interface()) {
		return nil
	}
	if p.isCustomScalar() {
		// Methods that hide a value, or give many values one name, would pass the comparison of encodings.
		return changesScalar(p.typ)
	}
	if err := findLostScalar(p, written, read); err != nil {
		return err
	}
	if err := findDropped(p, p, written, read); err != nil {
		return err
	}
	if p.privateKey == jsonKey {
		p = planFor(p.typ, jsonFormat)
	}
	return compareEncodings(p, written, read)
}

// compareChanged fails unless read is the stable form to which the methods of a scalar change written.
func compareChanged(p *plan, written, read reflect.Value) error {
	err := compareEncodings(p, written, read)
	if err == nil || (written.CanFloat() && p.choice == untagged) {
		return err
	}
	// The encodings differ if the unmarshaling method makes the change.
	changed, ok := p.throughMethods(written)
	switch {
	case !ok, !changed.Equal(read):
		return err
	case p.changes(read):
		return fmt.Errorf("the methods of %v change what they have written, so each put of a row that was read would "+
			"change it again; make them keep their own result, or hash or mask the value before the put", p.typ)
	}
	return nil
}

// compareEncodings fails unless read is encoded as written is.
func compareEncodings(p *plan, written, read reflect.Value) error {
	first := encodingOf(p, written)
	if replacesText(p, first, written, read) {
		return errInvalidUTF8
	}
	// A randomized encoding, such as an encrypted one, can't be compared.
	if sameEncoding(p.typ, first, encodingOf(p, read)) ||
		(!read.IsZero() && !sameEncoding(p.typ, first, encodingOf(p, written))) {
		return nil
	}
	return fmt.Errorf("this %v would not read back as written; "+
		"make its unmarshaling method the inverse of its marshaling method, with a pointer receiver", p.typ)
}

// findDropped fails if the methods of owner drop an exported field of p, or of a struct that is nested in it.
func findDropped(owner, p *plan, written, read reflect.Value) error {
	for _, f := range p.members {
		kind := f.plan.typ.Kind()
		if kind != reflect.Func && kind != reflect.Chan && f.of(read).IsZero() &&
			compareField(f, f.of(written), f.of(read)) != nil {
			return inField(f.goName, fmt.Errorf("the marshaling methods of %v drop it; "+
				"store it in them, clear it, or tag it `%s:\"-\"`", owner.typ, p.format))
		}
		if err := findDropped(owner, f.plan, f.of(written), f.of(read)); err != nil {
			return inField(f.goName, err)
		}
	}
	return nil
}

// encodingOf returns the encoding of v, or nil if it has none.
func encodingOf(p *plan, v reflect.Value) []byte {
	data, _, err := p.encode(v)
	if err != nil {
		return nil
	}
	return data
}

// sameEncoding ignores the order of bytes if t may hold a map, which a method can write in any order.
func sameEncoding(t reflect.Type, a, b []byte) bool {
	return bytes.Equal(a, b) || (mayHoldMap(t, map[reflect.Type]bool{}) &&
		bytes.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b))))
}

func mayHoldMap(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Map, reflect.Interface:
		return true
	case reflect.Pointer, reflect.Slice, reflect.Array:
		return mayHoldMap(t.Elem(), seen)
	case reflect.Struct:
		for f := range t.Fields() {
			if mayHoldMap(f.Type, seen) {
				return true
			}
		}
	}
	return false
}
