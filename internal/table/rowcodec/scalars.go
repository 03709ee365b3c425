package rowcodec

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"reflect"

	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// A scalar is a bool, number or string. If its marshaling methods would lose it, it is stored bare, as if it had
// none. If that is not possible, it is refused, unless it is an untagged float that they round. No other untagged
// scalar is stored bare; see checkUntagged.

// verbatimMark begins a bare string that is also read without its method. It is a str 32 header with a length that
// fits in 16 bits, which encoders don't write. Other decoders read it as any other string.
var verbatimMark = []byte{msgpcode.Str32, 0, 0}

func isScalar(kind reflect.Kind) bool {
	return kind == reflect.String || (reflect.Bool <= kind && kind <= reflect.Complex128)
}

// isCustomScalar reports whether p is a scalar with marshaling methods.
func (p *plan) isCustomScalar() bool {
	return p.form == formCustom && isScalar(p.typ.Kind()) && p.typ != numberType
}

// throughMethods returns what v reads back as if its methods store it. ok is false if one of them fails.
func (p *plan) throughMethods(v reflect.Value) (read reflect.Value, ok bool) {
	read = p.zero()
	_, err := p.decode(encodingOf(p, v), read)
	return read, err == nil
}

// equalScalars reports whether two scalars are the same, or are equal by their own method.
func (p *plan) equalScalars(written, read reflect.Value) bool {
	equal, _ := p.askEqual(written, read)
	return equal || written.Equal(read) || (isNaN(written) && isNaN(read))
}

// changes reports whether v is a scalar that its methods accept, but return as another or hide.
func (p *plan) changes(v reflect.Value) bool {
	if !p.isCustomScalar() {
		return false
	}
	read, ok := p.throughMethods(v)
	if ok {
		return !p.equalScalars(v, read)
	}
	// An interface needs no unmarshaling method, so there only the encoding can show a loss.
	data := encodingOf(p, v)
	if p.choice != untagged || v.Kind() == reflect.String {
		return data != nil
	}
	other := otherScalar(v)
	return data != nil && !p.equalScalars(v, other) && bytes.Equal(data, encodingOf(p, other))
}

// otherScalar returns a number or bool of v's type that is close to v.
func otherScalar(v reflect.Value) reflect.Value {
	other := reflect.New(v.Type()).Elem()
	switch {
	case v.Kind() == reflect.Bool:
		other.SetBool(!v.Bool())
	case v.CanInt():
		other.SetInt(v.Int() ^ 1)
	case v.CanUint():
		other.SetUint(v.Uint() ^ 1)
	case v.CanFloat():
		other.SetFloat(v.Float() + 1)
	}
	return other
}

// loses reports whether the methods of v change it, and no tag allows that.
func (p *plan) loses(v reflect.Value) bool { return p.choice != storeMethods && p.changes(v) }

// prefersBare reports whether v is stored without its methods, if that is possible.
func (p *plan) prefersBare(v reflect.Value) bool { return p.loses(v) && !p.mustComeBack(v) }

// mayChange reports whether v is accepted if it reads back as its methods have changed it.
func (p *plan) mayChange(v reflect.Value) bool {
	if p.choice != untagged {
		return p.choice == storeMethods
	}
	return p.equal == nil && p.rounds(v)
}

// rounds reports whether v, which its methods change, is a finite float that they don't hide.
func (p *plan) rounds(v reflect.Value) bool {
	if !v.CanFloat() || isNaN(v) || math.IsInf(v.Float(), 0) {
		return false
	}
	// Methods that hide numbers write the same for all of them.
	large := p.zero()
	large.SetFloat(1e9)
	data := encodingOf(p, v)
	return !bytes.Equal(data, encodingOf(p, p.zero())) || !bytes.Equal(data, encodingOf(p, large))
}

// bareEncoding returns the encoding of v without its methods, or nil if the attempt leaves v to them.
func (p *plan) bareEncoding(v reflect.Value, a attempt, inInterface bool) []byte {
	t := scalarTypes[v.Kind()]
	if a == byMethods || t == nil || !p.prefersBare(v) {
		return nil
	}
	encoded := encodingOf(p, v)
	if p.choice == untagged && !bytes.Equal(encoded, encodingOf(p, v)) {
		return nil // A randomized encoding is a cipher or a salted hash, whose input must not be stored.
	}
	data := encodingOf(planFor(t, p.format), copyOf(v.Convert(t)))
	if inInterface {
		return data // No method will read it.
	}
	read := p.zero()
	if _, err := p.decode(data, read); err != nil {
		return nil
	}
	if p.equalScalars(v, read) {
		return data
	}
	// ForIndexes passes a verbatim string to its method, and must get what the methods would have stored.
	before, ok := p.throughMethods(v)
	fits := p.format == msgpackFormat && v.Kind() == reflect.String && v.Len() <= math.MaxUint16
	if !fits || !ok || !read.Equal(before) {
		return nil
	}
	return append(binary.BigEndian.AppendUint16(bytes.Clone(verbatimMark), uint16(v.Len())), v.String()...)
}

// isVerbatim reports whether data begins with a verbatim string of p's type.
func (p *plan) isVerbatim(data []byte) bool {
	return p.form == formCustom && p.typ.Kind() == reflect.String && bytes.HasPrefix(data, verbatimMark)
}

func changesScalar(t reflect.Type) error {
	return fmt.Errorf("this %v would read back as another value; make its marshaling methods store it, "+
		"or allow the change with the tag `table:\"store=methods\"` or an Equal method", t)
}

// holdsScalar reports whether v holds a scalar with marshaling methods that passes the test.
func (p *plan) holdsScalar(v reflect.Value, test func(*plan, reflect.Value) bool) (found bool) {
	visitScalars(p, v, func(p *plan, v reflect.Value, _ []string) { found = found || test(p, v) })
	return found
}

// findLostScalar fails if the methods of p have lost a scalar in it by calling the scalar's own methods.
// It ignores positions, because they may reorder a list.
func findLostScalar(p *plan, written, read reflect.Value) (err error) {
	present := map[any]bool{}
	visitScalars(p, read, func(_ *plan, v reflect.Value, _ []string) { present[v.Interface()] = true })
	if len(present) == 0 {
		return nil
	}
	visitScalars(p, written, func(p *plan, v reflect.Value, _ []string) {
		// The methods of p may be in another format than the row.
		for _, f := range []format{msgpackFormat, jsonFormat} {
			if p := planWith(p.typ, f, p.choice); !present[v.Interface()] && p.changes(v) && !p.mayChange(v) {
				if changed, ok := p.throughMethods(v); ok && present[changed.Interface()] {
					err = changesScalar(p.typ)
				}
			}
		}
	})
	return err
}

// visitScalars calls visit for each scalar with marshaling methods in v, which is addressable.
// path has the names of the fields that lead to the scalar, and is valid only during the call.
func visitScalars(p *plan, v reflect.Value, visit func(p *plan, v reflect.Value, path []string)) {
	scalarWalk{seen: visited{}, visit: visit}.walk(p, v, make([]string, 0, 8))
}

type scalarWalk struct {
	seen  visited
	visit func(*plan, reflect.Value, []string)
	// onlyWritten skips what the codec does not write itself: empty fields that are omitted or shadowed, and the
	// content of a type that has its own pair of methods.
	onlyWritten bool
}

func (w scalarWalk) walk(p *plan, v reflect.Value, path []string) {
	kind := v.Kind()
	switch {
	case p.isCustomScalar():
		w.visit(p, v, path)
	case p.traits&(hasCustomScalar|hasInterface) == 0, nilable(p.typ) && v.IsNil():
	case w.onlyWritten && p.selfCoded:
	case nilable(p.typ) && !w.seen.enter(v, v): // An interface in a cycle is met again at the same address.
	case kind == reflect.Pointer:
		w.walk(p.elem, v.Elem(), path)
	case kind == reflect.Interface:
		w.walk(p.held(v.Elem().Type()), copyOf(v.Elem()), path)
	case kind == reflect.Map:
		for key, elem := range v.Seq2() {
			w.walk(p.key, copyOf(key), path)
			w.walk(p.elem, copyOf(elem), path)
		}
	case kind == reflect.Slice, kind == reflect.Array:
		for i := range v.Len() {
			w.walk(p.elem, v.Index(i), path)
		}
	case w.onlyWritten && p.form == formStruct:
		for _, f := range p.fields {
			value := f.of(v)
			shadowed := p.byName[f.name] != f
			switch {
			case !value.IsValid():
			case value.IsZero() && (f.omitEmpty || shadowed):
			default:
				w.walk(f.plan, value, append(path, f.goName))
			}
		}
	case kind == reflect.Struct:
		for _, f := range p.members {
			w.walk(f.plan, f.of(v), append(path, f.goName))
		}
		for _, f := range p.private {
			// Only methods store private fields. Otherwise those are not ours to read.
			if f.plan != nil && (p.form == formCustom || p.privateKey != "") {
				w.walk(f.plan, f.of(v), append(path, f.goName))
			}
		}
	}
}
