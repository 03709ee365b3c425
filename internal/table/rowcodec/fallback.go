package rowcodec

import (
	"encoding/json"
	"reflect"
)

var rawJSONType = reflect.TypeFor[json.RawMessage]()

// attempt says how values with marshaling methods are written.
type attempt uint8

const (
	// byMethods calls the methods of every value.
	byMethods attempt = iota
	// exact writes null where needsNull says so, which every release decodes as the zero value, and writes a scalar
	// bare if its methods would lose it.
	exact
)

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

// marshalAgain is the second attempt at a value. It returns refusal if it finds no encoding.
func (p *plan) marshalAgain(v reflect.Value, refusal error) (data []byte, err error) {
	j := jsonEncoder{attempt: exact}
	if p.format == jsonFormat {
		data, err = j.value(p, v, maxPartDepth)
	} else {
		data, _, err = encodeMsgpack(p, v, exact)
	}
	if err != nil {
		return nil, refusal
	}
	if j.wroteBare {
		// A bare number can be a former encoding, which readBack does not accept. Release 0.5 reads it.
		read := p.zero()
		if _, err := p.decode(data, read); err != nil {
			return nil, refusal
		}
		err = compare(p, v, read)
	} else {
		err = p.readBack(data, v)
	}
	if err != nil {
		return nil, err
	}
	return data, nil
}

// jsonEncoder writes JSON part by part.
type jsonEncoder struct {
	attempt attempt
	// inInterface is set while the content of an interface is written.
	inInterface bool
	wroteBare   bool
}

func (j *jsonEncoder) needsNull(p *plan, v reflect.Value) bool {
	return !j.inInterface && p.needsNull(v)
}

func (j *jsonEncoder) value(p *plan, v reflect.Value, depth int) (_ json.RawMessage, err error) {
	if data := p.bareEncoding(v, j.attempt, j.inInterface); data != nil {
		j.wroteBare = true
		return data, nil
	}
	switch {
	case depth == 0:
		return nil, errTooDeep
	case j.needsNull(p, v):
		return json.Marshal(nil)
	case p.traits&(hasDoubt|hasInterface) == 0, nilable(p.typ) && v.IsNil():
	case p.form == formInterface && p.holdsScalar(v, (*plan).changes):
		outer := j.inInterface
		j.inInterface = true
		defer func() { j.inInterface = outer }()
		return j.value(p.held(v.Elem().Type()), copyOf(v.Elem()), depth-1)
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
func (j *jsonEncoder) object(p *plan, v reflect.Value, depth int) (json.RawMessage, error) {
	object := &node{shape: shapeMap}
	for _, f := range p.fields {
		value := f.of(v)
		if !value.IsValid() || j.needsNull(f.plan, value) || (f.omitEmpty && value.IsZero()) {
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
