package rowcodec

import (
	"errors"
	"reflect"
	"slices"
)

var errCycle = errors.New("the value has a cycle, or is nested too deeply")

// hasCycle reports whether encoding/json would find no end in v within depth levels. Go 1.27 detects only cycles that
// nest the output. One of only interfaces and pointers overflows its stack, which ends the process.
func hasCycle(p *plan, v reflect.Value, depth int) bool {
	switch kind := v.Kind(); {
	case p.traits&hasInterface == 0, nilable(p.typ) && v.IsNil():
	case p.form == formCustom && callsJSONMethod(v): // The method decides what is visited.
	case depth < 0:
		return true
	case kind == reflect.Interface, p.typ == objectType:
		return holdsCycle(v.Interface(), depth)
	case kind == reflect.Pointer:
		return isEndless(v) || hasCycle(p.elem, v.Elem(), depth)
	case kind == reflect.Struct:
		return slices.ContainsFunc(p.fields, func(f *field) bool {
			value, err := v.FieldByIndexErr(f.index) // It fails at an embedded pointer that is nil.
			return err == nil && hasCycle(f.plan, value, depth-1)
		})
	default:
		return elementHasCycle(p.elem, v, depth-1)
	}
	return false
}

// elementHasCycle is a function of its own because its loop allocates on entry.
func elementHasCycle(p *plan, container reflect.Value, depth int) bool {
	for _, elem := range container.Seq2() {
		if hasCycle(p, elem, depth) {
			return true
		}
	}
	return false
}

// holdsCycle is hasCycle for the content of an interface. It allocates nothing for the types that JSON decodes to.
func holdsCycle(held any, depth int) bool {
	if depth < 0 {
		return true
	}
	switch held := held.(type) {
	case nil, bool, float64, string:
	case []any:
		return slices.ContainsFunc(held, func(elem any) bool { return holdsCycle(elem, depth-1) })
	case map[string]any:
		for _, elem := range held {
			if holdsCycle(elem, depth-1) {
				return true
			}
		}
	default:
		return hasCycle(planFor(reflect.TypeOf(held), jsonFormat), reflect.ValueOf(held), depth)
	}
	return false
}

// callsJSONMethod reports whether encoding/json leaves v to a method. One with a pointer receiver needs an address.
func callsJSONMethod(v reflect.Value) bool {
	t := v.Type()
	if v.CanAddr() {
		t = reflect.PointerTo(t)
	}
	return marshalJSON.implementedBy(t) || marshalText.implementedBy(t) || marshalJSONTo.implementedBy(t)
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
