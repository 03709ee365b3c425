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
	// exact writes a zero value or a scalar without its methods, if they would lose it.
	exact
)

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
		// A bare value can be a former encoding or the mark of a zero, which readBack does not accept.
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

// zero returns what stands for v or its target, if that is a zero value which its methods can't store.
func (j *jsonEncoder) zero(p *plan, v reflect.Value) []byte {
	target := p
	if p.form == formPointer && !v.IsNil() {
		target = p.elem
		v = v.Elem()
	}
	data := target.zeroEncoding(v, p, j.inInterface)
	j.wroteBare = j.wroteBare || (data != nil && string(data) != jsonFormat.null())
	return data
}

func (j *jsonEncoder) value(p *plan, v reflect.Value, depth int) (_ json.RawMessage, err error) {
	if data := p.bareEncoding(v, j.attempt, j.inInterface); data != nil {
		j.wroteBare = true
		return data, nil
	}
	if data := j.zero(p, v); data != nil {
		return data, nil
	}
	switch {
	case depth == 0:
		return nil, errTooDeep
	case p.traits&(hasDoubt|hasInterface) == 0, nilable(p.typ) && v.IsNil():
	case p.form == formInterface && (p.holdsScalar(v, (*plan).changes) || failsByMethod(v)):
		outer := j.inInterface
		j.inInterface = true
		defer func() { j.inInterface = outer }()
		return j.value(p.held(v.Elem().Type()), copyOf(v.Elem()), depth-1)
	case p.isOnlyRead():
		return j.value(p.withoutMethods(), v, depth)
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
		return j.pairs(p, v, depth-1)
	}
	return callJSONMarshal(v)
}

// failsByMethod reports whether a marshaling method may fail on v, as on a zero value in it.
func failsByMethod(v reflect.Value) bool {
	_, err := callJSONMarshal(v)
	return err != nil && err != errCycle
}

func (j *jsonEncoder) pairs(p *plan, v reflect.Value, depth int) (json.RawMessage, error) {
	parts := reflect.MakeMap(reflect.MapOf(p.key.typ, rawJSONType))
	var zero *node
	for key, elem := range v.Seq2() {
		part, err := j.value(p.elem, copyOf(elem), depth)
		switch {
		case err != nil:
			return nil, err
		case j.inInterface || !p.key.refusesZeroKey(key):
			parts.SetMapIndex(key, reflect.ValueOf(part))
		default:
			zero = &node{key: []byte(`"` + p.key.zeroKey() + `"`), raw: part}
		}
	}
	data, err := callJSONMarshal(copyOf(parts))
	if err != nil || zero == nil {
		return data, err
	}
	j.wroteBare = true
	object := jsonFormat.parse(data)
	object.children = append(object.children, zero)
	return jsonFormat.write(object), nil
}

// object leaves fields out instead of writing null, because UnmarshalJSON may refuse null too.
func (j *jsonEncoder) object(p *plan, v reflect.Value, depth int) (json.RawMessage, error) {
	object := &node{shape: shapeMap}
	for _, f := range p.fields {
		value := f.of(v)
		if !value.IsValid() || (!j.inInterface && f.plan.refusesZero(value)) || (f.omitEmpty && value.IsZero()) {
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
