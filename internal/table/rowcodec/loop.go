package rowcodec

import (
	"errors"
	"reflect"
	"slices"
)

var errPointerLoop = errors.New("the interface holds a pointer that leads back to it")

// hasPointerLoop reports whether encoding/json would meet a cycle of only interfaces and pointers in v, which is
// addressable. Go 1.27 detects only cycles that nest the output. This kind overflows its stack, which ends the process.
func hasPointerLoop(p *plan, v reflect.Value, seen visited) bool {
	switch {
	case p.traits&hasInterface == 0, !v.IsValid(), nilable(p.typ) && v.IsNil():
	case p.form == formCustom && jsonFormat.marshaler(p.typ) != nil: // The method decides what is visited.
	case v.Kind() == reflect.Interface:
		held := p.held(v.Elem().Type())
		if held.traits&hasInterface == 0 || !seen.enter(v, v) {
			return false
		}
		return isEndless(v) || hasPointerLoop(held, copyOf(v.Elem()), seen)
	case nilable(p.typ) && !seen.enter(v, v):
	case v.Kind() == reflect.Pointer:
		return hasPointerLoop(p.elem, v.Elem(), seen)
	case v.Kind() == reflect.Struct:
		return slices.ContainsFunc(p.fields, func(f *field) bool { return hasPointerLoop(f.plan, f.of(v), seen) })
	default:
		for _, elem := range v.Seq2() {
			if !elem.CanAddr() {
				elem = copyOf(elem)
			}
			if hasPointerLoop(p.elem, elem, seen) {
				return true
			}
		}
	}
	return false
}

// isEndless reports whether following interfaces and pointers from v leads to no other value.
func isEndless(v reflect.Value) bool {
	for range maxJSONDepth {
		if v.Kind() != reflect.Interface && v.Kind() != reflect.Pointer {
			return false
		}
		v = v.Elem()
	}
	return true
}
