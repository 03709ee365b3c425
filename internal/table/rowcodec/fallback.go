package rowcodec

import (
	"encoding/json"
	"reflect"
)

var rawJSONType = reflect.TypeFor[json.RawMessage]()

// null returns the encoding of nil.
func (f format) null() string {
	if f == jsonFormat {
		return "null"
	}
	return "\xc0"
}

// needsNull reports whether v is a zero value that its own methods can't store, such as the date 0000-00-00.
func (p *plan) needsNull(v reflect.Value) bool {
	if p.form != formCustom || !v.IsZero() || p.format.marshaler(p.typ) == nil {
		return false
	}
	_, err := p.marshal(v)
	return err != nil
}

// marshalWithFallback is the second attempt at a value that marshal has refused. It writes bare scalars, and null
// where needsNull says so, which every release decodes as the zero value.
func (p *plan) marshalWithFallback(v reflect.Value, refusal error) (data []byte, err error) {
	var j jsonFallback
	if p.format == jsonFormat {
		data, err = j.value(p, v, maxPartDepth)
	} else {
		data, _, err = encodeMsgpack(p, v, true)
	}
	if err != nil {
		return nil, refusal
	}
	if !j.wroteBare {
		return data, p.readBack(data, v)
	}
	// A bare scalar can be a former encoding, which readBack does not accept.
	read := p.zero()
	if _, err := p.decode(data, read); err != nil {
		return nil, refusal
	}
	return data, compare(p, v, read)
}

// jsonFallback writes JSON part by part.
type jsonFallback struct{ wroteBare bool }

// bare returns the bare encoding of the scalar that v is or refers to, or nil if it needs none.
func (j *jsonFallback) bare(v reflect.Value) []byte {
	for range maxPartDepth { // Pointers may form a cycle.
		if v.Kind() != reflect.Pointer && v.Kind() != reflect.Interface {
			break
		}
		v = v.Elem()
	}
	if scalarTypes[v.Kind()] == nil {
		return nil
	}
	data := planFor(v.Type(), jsonFormat).bareEncoding(copyOf(v))
	j.wroteBare = j.wroteBare || data != nil
	return data
}

func (j *jsonFallback) value(p *plan, v reflect.Value, depth int) (_ json.RawMessage, err error) {
	if data := j.bare(v); data != nil {
		return data, nil
	}
	switch {
	case depth == 0:
		return nil, errTooDeep
	case p.needsNull(v):
		return json.Marshal(nil)
	case p.traits&(hasDoubt|hasInterface) == 0, nilable(p.typ) && v.IsNil():
	case p.form == formPointer:
		return j.value(p.elem, v.Elem(), depth-1)
	case p.form == formStruct:
		return j.object(p, v, depth-1)
	case p.form == formList:
		parts := make([]json.RawMessage, v.Len())
		for i := range parts {
			if parts[i], err = j.value(p.elem, v.Index(i), depth-1); err != nil {
				return nil, err
			}
		}
		return json.Marshal(parts)
	case p.form == formMap:
		parts := reflect.MakeMap(reflect.MapOf(p.key.typ, rawJSONType))
		for key, elem := range v.Seq2() {
			part, err := j.value(p.elem, copyOf(elem), depth-1)
			if err != nil {
				return nil, err
			}
			parts.SetMapIndex(key, reflect.ValueOf(part))
		}
		return callJSONMarshal(copyOf(parts))
	}
	return callJSONMarshal(v)
}

// object leaves fields out instead of writing null, because UnmarshalJSON may refuse null too.
func (j *jsonFallback) object(p *plan, v reflect.Value, depth int) (json.RawMessage, error) {
	object := &node{shape: shapeMap}
	for _, f := range p.fields {
		value := f.of(v)
		if !value.IsValid() || f.plan.needsNull(value) || (f.omitEmpty && value.IsZero()) {
			continue
		}
		part, err := j.value(f.plan, value, depth)
		if err == nil && f.quoted && string(part) != jsonFormat.null() {
			part, err = json.Marshal(string(part))
		}
		if err != nil {
			return nil, err
		}
		key, _ := json.Marshal(f.name) // A string can always be encoded.
		object.children = append(object.children, &node{key: key, raw: part})
	}
	return jsonFormat.write(object), nil
}
