package rowcodec

import (
	"encoding/json"
	"reflect"

	"github.com/ledgerkv/ledgerkv/internal/base/msgpackscan"
)

// A former encoding is what a type wrote before it had marshaling methods, such as the number of an enum.
// It is tried only after the unmarshaling method has failed.

// scalarTypes has a type without methods for each kind of scalar.
var scalarTypes = func() map[reflect.Kind]reflect.Type {
	types := map[reflect.Kind]reflect.Type{}
	for _, v := range []any{
		false, "", float32(0), 0.0, 0, int8(0), int16(0), int32(0), int64(0),
		uint(0), uint8(0), uint16(0), uint32(0), uint64(0),
	} {
		types[reflect.TypeOf(v).Kind()] = reflect.TypeOf(v)
	}
	return types
}()

// formerPlan returns the plan of the former encoding, or nil if there is none that has the type's content.
func (p *plan) formerPlan() *plan {
	m := p.format.marshaler(p.typ)
	if p.form != formCustom || m == nil || m.source(p.typ) != nil {
		return nil
	}
	plain := p.withoutMethods()
	if plain.form == formCustom || (plain.opaque && plain.privateKey == "") {
		return nil
	}
	return plain
}

// isFormer reports whether data, which decodes to v without methods, is of a kind that the methods don't write.
// Otherwise their error must stand: it may come from a validation, or from a wrong decryption key.
func (p *plan) isFormer(data []byte, v reflect.Value) bool {
	stored := p.format.tokenOf(data)
	m := p.format.marshaler(p.typ)
	if (m == marshalText || m == marshalBinary) && !isText(&stored) {
		return true
	}
	encoded := encodingOf(p, v)
	if encoded == nil || string(encoded) == p.format.null() {
		return false
	}
	current := p.format.tokenOf(encoded)
	if v.Kind() == reflect.Array && stored.Kind == msgpackscan.Binary {
		return len(stored.Bytes) == v.Len() && len(current.Bytes) != v.Len()
	}
	return stored.Kind != current.Kind
}

// tokenOf returns the first token of valid data. All numbers have the kind Int. For JSON, only the kind is set.
func (f format) tokenOf(data []byte) (t msgpackscan.Token) {
	if f == msgpackFormat {
		_, _ = t.Read(data)
		if t.Kind == msgpackscan.Uint || t.Kind == msgpackscan.Float32 || t.Kind == msgpackscan.Float64 {
			t.Kind = msgpackscan.Int
		}
		return t
	}
	switch data[0] {
	case '"':
		t.Kind = msgpackscan.String
	case '[':
		t.Kind = msgpackscan.Array
	case '{':
		t.Kind = msgpackscan.Map
	case 't', 'f':
		t.Kind = msgpackscan.Bool
	case 'n':
		t.Kind = msgpackscan.Nil
	default:
		t.Kind = msgpackscan.Int
	}
	return t
}

// former decodes the next value as a former encoding, and reports whether it is one.
func (d *decoder) former(p *plan, v reflect.Value) bool {
	if p.form == formPointer {
		v.Set(reflect.New(p.elem.typ))
		return d.former(p.elem, v.Elem())
	}
	data := d.rest
	plain := p.formerPlan()
	v.SetZero()
	if p.isZeroMark(data) {
		d.rest = data[1:]
		return true
	}
	return plain != nil && d.plain(plain, v) == nil && p.isFormer(data, v)
}

// decodeFormerJSON decodes n part by part, with former encodings where needed, and reports whether it succeeded.
func decodeFormerJSON(p *plan, n *node, v reflect.Value, depth int) bool {
	v.SetZero()
	if p.traits&hasDoubt != 0 && p.form != formCustom && string(n.raw) != jsonFormat.null() {
		return decodeJSONParts(p, n, v, depth)
	}
	data := jsonFormat.write(n)
	if decodeCurrentJSON(p, data, v) == nil {
		return true
	}
	plain := p.formerPlan()
	v.SetZero()
	return p.isZeroMark(data) || (plain != nil && decodeJSONParts(plain, n, v, depth) && p.isFormer(data, v))
}

// decodeJSONParts decodes into a zero value without calling a method of its own type.
func decodeJSONParts(p *plan, n *node, v reflect.Value, depth int) bool {
	switch {
	case depth == 0:
		return false
	case p.form == formPointer:
		v.Set(reflect.New(p.elem.typ))
		return decodeFormerJSON(p.elem, n, v.Elem(), depth-1)
	case p.form == formStruct && n.shape == shapeMap:
		return decodeJSONFields(p, n, v, depth-1)
	case p.form == formMap && n.shape == shapeMap:
		v.Set(reflect.MakeMap(p.typ))
		for _, child := range n.children {
			key, ok := p.key.decodeKey(child)
			elem := p.elem.zero()
			if !ok || !decodeFormerJSON(p.elem, child, elem, depth-1) {
				return false
			}
			v.SetMapIndex(key, elem)
		}
		return true
	case p.form == formList && n.shape == shapeList:
		if v.Kind() == reflect.Slice {
			v.Set(reflect.MakeSlice(p.typ, len(n.children), len(n.children)))
		}
		for i, child := range n.children {
			if i == v.Len() || !decodeFormerJSON(p.elem, child, v.Index(i), depth-1) {
				return false
			}
		}
		return true
	}
	t := scalarTypes[v.Kind()]
	if v.Kind() == reflect.Slice {
		t = reflect.SliceOf(p.elem.typ) // Bytes are a string.
	}
	if t == nil {
		return false
	}
	scalar := reflect.New(t).Elem()
	err := decodeCurrentJSON(planFor(t, jsonFormat), n.raw, scalar)
	v.Set(scalar.Convert(p.typ))
	return err == nil
}

func decodeJSONFields(p *plan, n *node, v reflect.Value, depth int) bool {
	for f, child := range byField(p, p.nest(n)) {
		if f.quoted && string(child.raw) != jsonFormat.null() {
			var text string
			if json.Unmarshal(child.raw, &text) != nil || !json.Valid([]byte(text)) {
				return false
			}
			child = jsonFormat.parse([]byte(text))
		}
		if !decodeFormerJSON(f.plan, child, f.allocate(v), depth) {
			return false
		}
	}
	return true
}

// decodeKey decodes the key of a value in a map, from its current or its former encoding.
func (p *plan) decodeKey(n *node) (key reflect.Value, ok bool) {
	key = p.zero()
	if p.format == msgpackFormat {
		_, err := p.decode(n.key, key)
		return key, err == nil
	}
	setPlan := planFor(setOf(p.typ), jsonFormat)
	set := setPlan.zero()
	if decodeCurrentJSON(setPlan, []byte("{"+string(n.key)+":true}"), set) == nil {
		return set.MapKeys()[0], true
	}
	if n.name == p.zeroKey() {
		return key, p.hasMethods()
	}
	number := []byte(n.name)
	if (!key.CanInt() && !key.CanUint()) || !json.Valid(number) || jsonFormat.tokenOf(number).Kind != msgpackscan.Int {
		return key, false
	}
	// A method that writes this very number has refused it for a reason of its own.
	return key, decodeJSONParts(p, &node{raw: number}, key, 1) && p.nameOf(key) != n.name
}

// byCurrentKey is byKey for a stored map. It also has each value under the name that its key is now written as,
// unless updated still has the stored name.
func byCurrentKey(p *plan, stored, updated *node) map[string]*node {
	children := byKey(stored)
	if p.form != formCustom {
		return children
	}
	remaining := byKey(updated)
	for _, child := range stored.children {
		if remaining[child.name] != nil {
			continue
		}
		key, ok := p.decodeKey(child)
		if !ok || p.prefersBare(copyOf(key)) {
			continue // The name that its methods write belongs to another key.
		}
		if name := p.nameOf(key); children[name] == nil {
			children[name] = child
		}
	}
	return children
}
