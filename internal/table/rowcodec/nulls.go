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

// marshalWithNulls is the second attempt at a value that marshal has refused. It writes null where needsNull
// says so, which every release decodes as the zero value.
func (p *plan) marshalWithNulls(v reflect.Value, refusal error) (data []byte, err error) {
	if p.format == jsonFormat {
		data, err = jsonWithNulls(p, v, maxPartDepth)
	} else {
		data, _, err = encodeMsgpack(p, v, true)
	}
	if err != nil {
		return nil, refusal
	}
	return data, p.readBack(data, v)
}

func jsonWithNulls(p *plan, v reflect.Value, depth int) (_ json.RawMessage, err error) {
	switch {
	case depth == 0:
		return nil, errTooDeep
	case p.needsNull(v):
		return json.Marshal(nil)
	case p.traits&hasDoubt == 0, nilable(p.typ) && v.IsNil():
	case p.form == formPointer:
		return jsonWithNulls(p.elem, v.Elem(), depth-1)
	case p.form == formStruct:
		return jsonStructWithNulls(p, v, depth-1)
	case p.form == formList:
		parts := make([]json.RawMessage, v.Len())
		for i := range parts {
			if parts[i], err = jsonWithNulls(p.elem, v.Index(i), depth-1); err != nil {
				return nil, err
			}
		}
		return json.Marshal(parts)
	case p.form == formMap:
		parts := reflect.MakeMap(reflect.MapOf(p.key.typ, rawJSONType))
		for key, elem := range v.Seq2() {
			part, err := jsonWithNulls(p.elem, copyOf(elem), depth-1)
			if err != nil {
				return nil, err
			}
			parts.SetMapIndex(key, reflect.ValueOf(part))
		}
		return callJSONMarshal(copyOf(parts))
	}
	return callJSONMarshal(v)
}

// jsonStructWithNulls leaves fields out instead of writing null, because UnmarshalJSON may refuse null too.
func jsonStructWithNulls(p *plan, v reflect.Value, depth int) (json.RawMessage, error) {
	object := &node{shape: shapeMap}
	for _, f := range p.fields {
		value := f.of(v)
		if !value.IsValid() || f.plan.needsNull(value) || (f.omitEmpty && value.IsZero()) {
			continue
		}
		part, err := jsonWithNulls(f.plan, value, depth)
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
