package rowcodec

import (
	"encoding"
	"encoding/json"
	"reflect"
	"runtime"
	"strings"

	"github.com/vmihailenco/msgpack/v5"
)

// jsontextPath is a package that can't be imported, because GOEXPERIMENT=nojsonv2 removes it.
const jsontextPath = "encoding/json/jsontext"

// method is a marshaling or unmarshaling method.
type method struct {
	// iface is nil for a method whose parameter is from package jsontext.
	iface reflect.Type
	// lookup calls MethodByName with a constant. With a variable, the linker would have to keep every
	// exported method of the program.
	lookup func(reflect.Type) (reflect.Method, bool)
}

var (
	customEncode = &method{reflect.TypeFor[msgpack.CustomEncoder](),
		func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("EncodeMsgpack") }}
	customDecode = &method{reflect.TypeFor[msgpack.CustomDecoder](),
		func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("DecodeMsgpack") }}
	marshalMsgpack = &method{reflect.TypeFor[msgpack.Marshaler](),
		func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("MarshalMsgpack") }}
	unmarshalMsgpack = &method{reflect.TypeFor[msgpack.Unmarshaler](),
		func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("UnmarshalMsgpack") }}
	marshalBinary = &method{reflect.TypeFor[encoding.BinaryMarshaler](),
		func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("MarshalBinary") }}
	unmarshalBinary = &method{reflect.TypeFor[encoding.BinaryUnmarshaler](),
		func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("UnmarshalBinary") }}
	marshalText = &method{reflect.TypeFor[encoding.TextMarshaler](),
		func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("MarshalText") }}
	unmarshalText = &method{reflect.TypeFor[encoding.TextUnmarshaler](),
		func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("UnmarshalText") }}
	marshalJSON = &method{reflect.TypeFor[json.Marshaler](),
		func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("MarshalJSON") }}
	unmarshalJSON = &method{reflect.TypeFor[json.Unmarshaler](),
		func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("UnmarshalJSON") }}
	marshalJSONTo = &method{nil,
		func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("MarshalJSONTo") }}
	unmarshalJSONFrom = &method{nil,
		func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("UnmarshalJSONFrom") }}
	appendText = &method{reflect.TypeFor[encoding.TextAppender](),
		func(t reflect.Type) (reflect.Method, bool) { return t.MethodByName("AppendText") }}
)

// implementedBy reports whether the method set of t has m.
func (m *method) implementedBy(t reflect.Type) bool {
	if m.iface != nil {
		return t.Implements(m.iface)
	}
	found, ok := m.lookup(t)
	if !ok || found.Type.NumIn() == 0 {
		return false
	}
	// encoding/json ignores a method of this name that is written for another library.
	return indirect(found.Type.In(found.Type.NumIn()-1)).PkgPath() == jsontextPath
}

// marshaler returns the method with which the format's library encodes t, or nil.
func (f format) marshaler(t reflect.Type) *method {
	if f == jsonFormat {
		return jsonMethod(t, marshalJSON, marshalJSONTo, marshalText)
	}
	return firstMethod(t, customEncode, marshalMsgpack, marshalBinary, marshalText)
}

// unmarshaler returns the method with which the format's library decodes t, or nil.
func (f format) unmarshaler(t reflect.Type) *method {
	if f == jsonFormat {
		return jsonMethod(t, unmarshalJSON, unmarshalJSONFrom, unmarshalText)
	}
	return firstMethod(t, customDecode, unmarshalMsgpack, unmarshalBinary, unmarshalText)
}

func jsonMethod(t reflect.Type, methods ...*method) *method {
	if t == numberType {
		return nil // It has methods only since Go 1.27, and must be read alike with every release.
	}
	return firstMethod(reflect.PointerTo(t), methods...)
}

func firstMethod(t reflect.Type, methods ...*method) *method {
	for _, receiver := range []reflect.Type{t, reflect.PointerTo(t)} {
		for _, m := range methods {
			if m.implementedBy(receiver) {
				return m
			}
		}
	}
	return nil
}

// in reports whether t or *t has the method.
func (m *method) in(t reflect.Type) bool { return m != nil && firstMethod(t, m) != nil }

// source returns an embedded field of t that has the method, or nil.
func (m *method) source(t reflect.Type) *reflect.StructField {
	if t.Kind() == reflect.Struct {
		for f := range t.Fields() {
			if f.Anonymous && m.in(f.Type) {
				return &f
			}
		}
	}
	return nil
}

// declaredBy reports whether t has the method, and not by promotion from an embedded field.
func (m *method) declaredBy(t reflect.Type) bool {
	if !m.in(t) || m.source(t) == nil {
		return m.in(t)
	}
	name, _, _ := strings.Cut(t.Name(), "[")
	if name == "" {
		return false
	}
	found, ok := m.lookup(t)
	if !ok {
		found, _ = m.lookup(reflect.PointerTo(t))
	}
	// Package reflect doesn't tell the two apart. A promoted method is a wrapper without a source file,
	// or begins with the inlined method of another type.
	pc := found.Func.Pointer()
	function := runtime.FuncForPC(pc)
	file, _ := function.FileLine(pc)
	return file != "<autogenerated>" && strings.Contains(function.Name(), name)
}

// equalityOf returns a function that calls t's Equal or Cmp method on addressable values, or nil if t has neither.
// A promoted method doesn't count, since its parameter has another type.
func equalityOf(t reflect.Type) func(a, b reflect.Value) bool {
	pointer := reflect.PointerTo(t)
	compares := func(m reflect.Method, result reflect.Kind) bool {
		if m.Type == nil || m.Type.NumIn() != 2 || m.Type.NumOut() != 1 {
			return false
		}
		return m.Type.Out(0).Kind() == result && (m.Type.In(1) == t || m.Type.In(1) == pointer)
	}
	call := func(m reflect.Method, a, b reflect.Value) reflect.Value {
		if m.Type.In(1) == pointer {
			b = b.Addr()
		}
		return m.Func.Call([]reflect.Value{a.Addr(), b})[0]
	}
	if m, _ := pointer.MethodByName("Equal"); compares(m, reflect.Bool) {
		return func(a, b reflect.Value) bool { return call(m, a, b).Bool() }
	}
	if m, _ := pointer.MethodByName("Cmp"); compares(m, reflect.Int) {
		return func(a, b reflect.Value) bool { return call(m, a, b).Int() == 0 }
	}
	return nil
}
