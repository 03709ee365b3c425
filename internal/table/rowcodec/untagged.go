package rowcodec

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Nothing tells a method that masks a secret from one that only displays or normalizes a value. So an untagged scalar
// must come back equal through its methods.

// mustComeBack reports whether the scalar v is refused if its methods change it. A float may be rounded, because
// ordinary arithmetic yields more digits than a price's methods write.
func (p *plan) mustComeBack(v reflect.Value) bool { return p.choice == untagged && !p.rounds(v) }

// skipsChosenMethods reports whether the map m has a key that would be stored itself, although its tag asks for what
// its method writes. That may be a masked secret.
func (p *plan) skipsChosenMethods(m reflect.Value) bool {
	keys := p.key
	if p.format != jsonFormat || keys.choice != storeMethods || keys.typ.Kind() != reflect.String {
		return false
	}
	return p.format.marshaler(keys.typ) != nil && slices.ContainsFunc(m.MapKeys(), func(key reflect.Value) bool {
		return keys.changes(copyOf(key))
	})
}

// untaggedError refuses an untagged scalar. Its text omits the value, and the method's error, which may quote the value.
type untaggedError struct {
	typ reflect.Type
	// fields lead to the scalar. The keys of maps are left out, since they may be secrets too.
	fields []string
	// cause is the error of the unmarshaling method, or nil.
	cause error
	// missing is the result of missingMethod.
	missing string
}

func (e *untaggedError) Error() string {
	const choices = "`table:\"store=methods\"` to store what they write, " +
		"or `table:\"store=value\"` to store the value itself, secrets included"
	problem := fmt.Sprintf("this %v does not come back equal through its marshaling methods", e.typ)
	if e.cause != nil {
		problem += ", which can't read what they write for it"
	}
	if e.missing != "" {
		problem += " (add the method " + e.missing + ")"
	}
	if len(e.fields) == 0 {
		return problem + "; pass a value that does, or keep it in a struct's field with the tag " + choices
	}
	return fmt.Sprintf("field %s: %s; tag the field %s", shortPath(strings.Join(e.fields, ".")), problem, choices)
}

func (e *untaggedError) Unwrap() error { return e.cause }

// checkUntagged fails if the methods of an untagged scalar in the row v change it. refused says that the row could not
// be stored.
func (p *plan) checkUntagged(v reflect.Value, refused bool) (err error) {
	if p.traits&(hasCustomScalar|hasInterface) == 0 {
		return nil
	}
	// A type with its own pair of methods need not call those of its scalars. If it does, the row has been refused.
	w := scalarWalk{seen: visited{}, onlyWritten: !refused}
	w.visit = func(p *plan, v reflect.Value, path []string) {
		if err == nil && p.choice == untagged {
			err = p.checkScalar(v, path)
		}
	}
	w.walk(p, v, make([]string, 0, 8))
	return err
}

func (p *plan) checkScalar(v reflect.Value, path []string) error {
	if v.IsZero() {
		return nil // It is stored without its methods if it must.
	}
	// A number in an interface needs no unmarshaling method, so a failure to read it back shows no change.
	if v.Kind() != reflect.String && (!p.changes(v) || !p.mustComeBack(v)) {
		return nil
	}
	data := encodingOf(p, v)
	if data == nil {
		return nil // The marshaling method has failed, and encoding the row reports that.
	}
	read := p.zero()
	_, err := p.decode(data, read)
	if err == nil && p.equalScalars(v, read) {
		return nil
	}
	return &untaggedError{typ: p.typ, fields: slices.Clone(path), cause: err, missing: p.missingMethod()}
}
