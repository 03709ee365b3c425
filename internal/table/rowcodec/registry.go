package rowcodec

import (
	"bytes"
	"errors"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/vmihailenco/msgpack/v5"
)

// registered reports whether the program has registered an encoder, a decoder or an extension for t.
// The library has no way to ask, so this starts to encode and decode a value, and sees which function runs.
func registered(t reflect.Type) bool {
	if embedsItself(t, nil) {
		return false // The library would overflow the stack.
	}
	var reader, writer probe
	reader.run(msgpack.NewDecoder(&reader).DecodeValue, t)
	if !reader.builtIn() {
		return true
	}
	if t == timeType {
		return timeEncoderReplaced()
	}
	writer.run(msgpack.NewEncoder(&writer).EncodeValue, t)
	if writer.function == "" {
		// Only a method or a registered function returns without writing.
		return msgpackFormat.marshaler(t) == nil
	}
	return !writer.builtIn()
}

func timeEncoderReplaced() bool {
	sample := time.Unix(1, 1)
	standard, _ := msgpack.Marshal(sample) // This bypasses the registry.
	var actual bytes.Buffer
	err := msgpack.NewEncoder(&actual).EncodeValue(reflect.ValueOf(&sample).Elem())
	return err != nil || !bytes.Equal(standard, actual.Bytes())
}

func embedsItself(t reflect.Type, outer []reflect.Type) bool {
	if slices.Contains(outer, t) {
		return true
	}
	if t.Kind() == reflect.Struct {
		for f := range t.Fields() {
			if f.Anonymous && embedsItself(indirect(f.Type), append(outer, t)) {
				return true
			}
		}
	}
	return false
}

// probe is a stream that fails, and records which function EncodeValue or DecodeValue had called.
type probe struct{ function string }

var libraryPrefix = reflect.TypeFor[msgpack.Encoder]().PkgPath() + "."

func (p *probe) builtIn() bool {
	return strings.HasPrefix(p.function, libraryPrefix) && !strings.Contains(p.function, "ExtEncoder")
}

func (p *probe) run(call func(reflect.Value) error, t reflect.Type) {
	defer func() {
		if recover() != nil {
			p.record()
		}
	}()
	_ = call(reflect.New(t).Elem())
}

func (p *probe) Read(b []byte) (int, error) { return p.Write(b) }

func (p *probe) Write([]byte) (int, error) {
	p.record()
	return 0, errors.ErrUnsupported
}

func (p *probe) record() {
	var stack [64]uintptr
	frames := runtime.CallersFrames(stack[:runtime.Callers(1, stack[:])])
	for callee := ""; ; {
		frame, more := frames.Next()
		if !more || strings.HasSuffix(frame.Function, "rowcodec.(*probe).run") {
			return
		}
		switch strings.TrimPrefix(frame.Function, libraryPrefix) {
		case "(*Encoder).EncodeValue", "(*Decoder).DecodeValue":
			p.function = callee
		}
		callee = frame.Function
	}
}
