package rowcodec

import (
	"fmt"
	"math/big"
	"reflect"
	"slices"
)

var objectType = reflect.TypeFor[map[string]any]()

// compareDynamic compares the contents of interfaces, whose types are not stored. outer is the plan of their place.
func compareDynamic(outer *plan, written, read reflect.Value) error {
	f := outer.format
	read = unwrap(read)
	if written.Type() == errorType && read.Kind() == reflect.String && f == msgpackFormat {
		return nil // An error is stored as its message.
	}
	written = unwrap(written)
	if !written.IsValid() {
		if read.IsValid() {
			return fmt.Errorf("the interface would not read back as written; %s", f.remedy())
		}
		return nil
	}
	p := outer.held(written.Type())
	written = copyOf(written)
	switch {
	case p.isBareZero(written, read):
		return nil
	case p.loses(written):
		if !read.IsValid() || !sameScalar(written, read) {
			return changesScalar(p.typ)
		}
		return nil
	case !read.IsValid():
		if string(encodingOf(p, written)) != f.null() {
			return differs(p, written)
		}
		return nil
	case written.Type() == read.Type():
		return compare(p, written, copyOf(read))
	case p.form == formCustom:
		return compareMarshaled(p, written, read)
	}
	return compareContent(p, written, read)
}

// compareMarshaled takes what a marshaling method writes as the content. No unmarshaling method is needed.
func compareMarshaled(p *plan, written, read reflect.Value) error {
	m := p.format.marshaler(p.typ)
	if m == nil && !p.selfCoded {
		return compareContent(p.withoutMethods(), written, read)
	}
	if (m != nil && storesPart(p.typ, m)) || (p.selfCoded && p.holdsScalar(written, (*plan).loses)) {
		if _, err := p.marshal(written); err != nil {
			return err
		}
	}
	if p.format == msgpackFormat {
		return nil
	}
	data, err := callJSONMarshal(written)
	if err != nil {
		return err
	}
	if m != nil && !m.implementedBy(p.typ) && !decodesTo(data, read) {
		// encoding/json skips a method with a pointer receiver if the value has no address. The difference alone
		// doesn't show that it did, because a method may write a set in another order each time.
		plain, err := callJSONMarshal(reflect.ValueOf(new(written.Interface())).Elem())
		if err == nil && decodesTo(plain, read) {
			return compareContent(p.withoutMethods(), written, read)
		}
	}
	if losesDigits(jsonFormat.parse(data)) {
		return changesContent(p, read)
	}
	return nil
}

// decodesTo reports whether JSON has the content that was read into an interface.
func decodesTo(data []byte, read reflect.Value) bool {
	var content any
	err := callJSONUnmarshal(data, reflect.ValueOf(&content).Elem())
	return err == nil && reflect.DeepEqual(content, read.Interface())
}

// losesDigits reports whether JSON has an integer that a float64 can't hold.
func losesDigits(n *node) bool {
	return !fitsFloat(string(n.raw), 64) || slices.ContainsFunc(n.children, losesDigits)
}

// compareContent compares an addressable value with the maps, slices and scalars that it reads back as.
func compareContent(p *plan, written, read reflect.Value) error {
	switch {
	case p.form == formBytes:
		return nil // JSON returns them in base64.
	case p.form == formTime:
		_, err := p.marshal(written)
		return err
	case p.form == formStruct:
		return compareFieldContents(p, written, read)
	case p.form == formList && read.Kind() == reflect.Slice && written.Len() == read.Len():
		for i := range written.Len() {
			if err := compareDynamic(p.elem, written.Index(i), read.Index(i)); err != nil {
				return inElement(i, err)
			}
		}
		return nil
	case p.form == formMap && read.Type() == objectType && written.Len() == read.Len():
		for key, elem := range written.Seq2() {
			name := p.key.nameOf(key)
			if p.key.loses(copyOf(key)) {
				name = key.String() // Only a bare string keeps such a key.
			}
			found := read.MapIndex(reflect.ValueOf(name))
			if !found.IsValid() {
				return inElement(key, differs(p.key, key))
			}
			if err := compareDynamic(p.elem, elem, found); err != nil {
				return inElement(key, err)
			}
		}
		return nil
	case sameScalar(written, read):
		return nil
	}
	return changesContent(p, read)
}

func compareFieldContents(p *plan, written, read reflect.Value) error {
	if p.opaque && p.privateKey == "" {
		return compareStructs(p, written, p.zero())
	}
	if p.lossy || embedsOpaque(p) {
		// A field that the struct's own type would not get back is not in the data.
		if _, err := p.marshal(written); err != nil {
			return err
		}
	}
	for i, f := range p.fields {
		var found reflect.Value
		switch {
		case read.Type() == objectType:
			found = read.MapIndex(reflect.ValueOf(f.name))
		case read.Kind() == reflect.Slice && read.Len() == len(p.fields):
			found = read.Index(i)
		default:
			return changesContent(p, read)
		}
		value := f.of(written)
		if !value.IsValid() || !found.IsValid() || f.quoted || p.byName[f.name] != f {
			continue // It is omitted, stored as exact text, or shadowed.
		}
		if err := compareDynamic(f.plan, value, found); err != nil {
			return inField(f.goName, err)
		}
	}
	return nil
}

// embedsOpaque reports whether p embeds a struct that has content but no fields to inline.
func embedsOpaque(p *plan) bool {
	return !embedsItself(p.typ, nil) && slices.ContainsFunc(p.members, func(f *field) bool {
		return f.embedded && (f.plan.indirect().opaque || embedsOpaque(f.plan.indirect()))
	})
}

func changesContent(p *plan, read reflect.Value) error {
	return fmt.Errorf("this %v in an interface would read back as a different %v; use a concrete type",
		p.typ, read.Type())
}

// nameOf returns the node name under which a map stores key, or "" if key can't be encoded.
func (p *plan) nameOf(key reflect.Value) string {
	if p.form == formString {
		return key.String()
	}
	set := reflect.MakeMap(setOf(p.typ))
	set.SetMapIndex(key, reflect.ValueOf(true))
	data := encodingOf(planFor(set.Type(), p.format), copyOf(set))
	if data == nil {
		return ""
	}
	return p.format.parse(data).children[0].name
}

// setOf returns map[key]bool. JSON has rules of its own for keys, so a key is encoded and decoded in such a map.
func setOf(key reflect.Type) reflect.Type { return reflect.MapOf(key, reflect.TypeFor[bool]()) }

// unwrap follows interfaces and pointers. The result is invalid if one is nil.
func unwrap(v reflect.Value) reflect.Value {
	for v.Kind() == reflect.Interface || v.Kind() == reflect.Pointer {
		v = v.Elem()
	}
	return v
}

// sameScalar reports whether values of different types have the same content.
func sameScalar(written, read reflect.Value) bool {
	switch kind := written.Kind(); {
	case kind == read.Kind() && (kind == reflect.String || kind == reflect.Bool):
		return written.Convert(read.Type()).Equal(read)
	case isNaN(written) || isNaN(read):
		return isNaN(written) && isNaN(read)
	case kind == reflect.Float32 && read.CanFloat():
		return float32(written.Float()) == float32(read.Float())
	}
	a := exactNumber(written)
	b := exactNumber(read)
	return a != nil && b != nil && a.Cmp(b) == 0
}

func exactNumber(v reflect.Value) *big.Float {
	switch {
	case v.CanInt():
		return new(big.Float).SetInt64(v.Int())
	case v.CanUint():
		return new(big.Float).SetUint64(v.Uint())
	case v.CanFloat():
		return big.NewFloat(v.Float())
	}
	return nil
}
