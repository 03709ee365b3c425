package rowcodec

import (
	"bytes"
	"errors"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vmihailenco/msgpack/v5"
)

// registered reports whether the program has registered an encoder, a decoder or an extension for t.
// It panics if the program is built with a version of the library for which it can't tell.
func registered(t reflect.Type) bool {
	if !probeIsReliable() {
		// A wrong answer would change how rows are stored, or which of their fields are kept.
		panic("table: can't detect registered types in this version of github.com/vmihailenco/msgpack/v5; " +
			"build with the version in LedgerKV's go.mod")
	}
	return probeRegistry(t)
}

var probeIsReliable = sync.OnceValue(checkProbe)

// checkProbe tries the probe on types for which the answer is known. The probe depends on the names of
// the library's functions, and a program can select a later version than the one that our tests ran with.
func checkProbe() bool {
	type plain struct{ Field int }
	type withEncoder plain
	type withDecoder plain
	msgpack.Register(withEncoder{}, func(e *msgpack.Encoder, _ reflect.Value) error { return e.EncodeNil() }, nil)
	msgpack.Register(withDecoder{}, nil, func(d *msgpack.Decoder, _ reflect.Value) error { return d.Skip() })

	// The library registers time.Time as an extension. One of our own could take an ID from the program.
	var extension probe
	extension.run(msgpack.NewEncoder(&extension).EncodeValue, timeType)
	if extension.builtIn() && !timeEncoderReplaced() {
		return false
	}
	return !probeRegistry(reflect.TypeFor[plain]()) &&
		probeRegistry(reflect.TypeFor[withEncoder]()) &&
		probeRegistry(reflect.TypeFor[withDecoder]())
}

// probeRegistry starts to encode and decode a value of type t, and reports whether a registered function runs.
// The library has no way to ask.
func probeRegistry(t reflect.Type) bool {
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
