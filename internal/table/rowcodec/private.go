package rowcodec

import (
	"encoding/json"
	"reflect"
	"slices"
	"time"
)

// In MessagePack, a struct stores its private content under one of these keys. A reader that knows
// only exported fields ignores them.
const (
	timeKey = "$time" // for a type that is defined as time.Time
	jsonKey = "$json" // for a type with JSON methods
)

// privateKey returns the key for a type without marshaling methods, or "" if no private content is stored.
func (f format) privateKey(t reflect.Type) string {
	switch {
	case f != msgpackFormat || t.Kind() != reflect.Struct:
		return ""
	case isTime(t):
		return timeKey
	case hasPrivateField(t) && marshalJSON.declaredBy(t) && unmarshalJSON.in(t):
		return jsonKey
	}
	return ""
}

func (p *plan) hasPrivateContent(v reflect.Value) bool {
	return slices.ContainsFunc(p.private, func(f *field) bool { return !f.of(v).IsZero() })
}

// privateContent returns the time or string to store under p.privateKey, or nil if there is none.
func (p *plan) privateContent(v reflect.Value) (any, error) {
	if p.privateKey == "" || !p.hasPrivateContent(v) {
		return nil, nil
	}
	if p.privateKey == timeKey {
		return *timeIn(v), nil
	}
	text, err := callJSONMarshal(v)
	if p.opaque {
		return string(text), err
	}
	// Beside exported fields, private ones count only if the methods restore them.
	read := p.zero()
	if err == nil && p.setPrivateJSON(read, text) == nil && p.hasPrivateContent(read) {
		return string(text), nil
	}
	return nil, nil
}

// setPrivateJSON decodes text with the type's method, and copies the private fields to v.
func (p *plan) setPrivateJSON(v reflect.Value, text []byte) (err error) {
	defer catchPanic(&err)
	read := p.zero()
	if err := json.Unmarshal(text, read.Addr().Interface()); err != nil {
		return err
	}
	detachCustom(planFor(p.typ, jsonFormat), read)
	for _, f := range p.private {
		f.of(v).Set(f.of(read))
	}
	return nil
}

// timeIn returns the address of v, whose type satisfies isTime.
func timeIn(v reflect.Value) *time.Time { return (*time.Time)(v.Addr().UnsafePointer()) }
