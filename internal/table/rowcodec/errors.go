package rowcodec

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
)

// maxPathBytes limits the path in a message, which is endless for a cyclic value.
const maxPathBytes = 200

// fieldError is an error at a place in a value, such as Items[2].Price.
type fieldError struct {
	path string
	// steps is the whole path without indexes and keys, from the inside out, such as .Price, [] and .Items.
	steps []string
	err   error
}

func (e *fieldError) Error() string {
	return fmt.Sprintf("field %s: %v", strings.TrimPrefix(e.path, "."), e.err)
}

func (e *fieldError) Unwrap() error { return e.err }

func inField(name string, err error) error { return prependPath("."+name, "."+name, err) }

func inElement(key any, err error) error { return prependPath(fmt.Sprintf("[%v]", key), "[]", err) }

func prependPath(path, step string, err error) error {
	var steps []string
	if inner, ok := err.(*fieldError); ok {
		path += inner.path
		steps = inner.steps
		err = inner.err
	}
	return &fieldError{path: shortPath(path), steps: append(steps, step), err: err}
}

func shortPath(path string) string {
	if len(path) > maxPathBytes {
		return strings.ToValidUTF8(path[:maxPathBytes], "") + "..."
	}
	return path
}

// remedy is the advice for a field that can't be stored, when no more is known about the cause.
func (f format) remedy() string {
	return fmt.Sprintf("use a concrete type that has exported fields with distinct names, "+
		"or its own MarshalText and UnmarshalText methods, or tag the field `%s:\"-\"`", f)
}

var errOneWay = errors.New("has only one of a pair of marshaling methods")

// inverses has the name of each method's inverse.
var inverses = map[*method]string{
	customEncode: "DecodeMsgpack", customDecode: "EncodeMsgpack",
	marshalMsgpack: "UnmarshalMsgpack", unmarshalMsgpack: "MarshalMsgpack",
	marshalBinary: "UnmarshalBinary", unmarshalBinary: "MarshalBinary",
	marshalText: "UnmarshalText", unmarshalText: "MarshalText",
	marshalJSON: "UnmarshalJSON", unmarshalJSON: "MarshalJSON",
	marshalJSONTo: "UnmarshalJSONFrom", unmarshalJSONFrom: "MarshalJSONTo",
}

// missingMethod returns the name of the method that p's type lacks, if it has only a marshaling method, or if it is no
// string and has only UnmarshalText or UnmarshalBinary. Other unmarshaling methods may read the default encoding.
func (p *plan) missingMethod() string {
	marshal := p.format.marshaler(p.typ)
	unmarshal := p.format.unmarshaler(p.typ)
	readsText := unmarshal == unmarshalText || unmarshal == unmarshalBinary
	switch {
	case p.form != formCustom:
	case unmarshal == nil:
		return inverses[marshal]
	case marshal == nil && readsText && p.typ.Kind() != reflect.String:
		return inverses[unmarshal]
	}
	return ""
}

// withMissingMethod adds the remedy to an error of decoding a value of p's type, if a method is missing.
func (p *plan) withMissingMethod(err error) error {
	p = p.indirect()
	missing := p.missingMethod()
	if missing == "" {
		return err
	}
	return fmt.Errorf("%v %w; add the method %s (%w)", p.typ, errOneWay, missing, err)
}

func doesNotFit(value any, p *plan) error {
	return fmt.Errorf("the stored value (%v) does not fit in %v; use a type that can hold it", value, p.typ)
}

// catchPanic turns a panic into an error. The msgpack library panics on some valid data, and so does a method
// that is promoted from a nil pointer.
func catchPanic(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("%v", cause)
	}
}
