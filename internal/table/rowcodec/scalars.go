package rowcodec

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"reflect"

	"github.com/vmihailenco/msgpack/v5/msgpcode"
)

// A bool, number or string that its marshaling methods would change is stored bare, as if it had none.

// verbatimMark begins a bare string that is also read without its method. It is a str 32 header with a length that
// fits in 16 bits, which encoders don't write. Release 0.5 reads it as any other string.
var verbatimMark = []byte{msgpcode.Str32, 0, 0}

// isCustomScalar reports whether p is of a basic kind and has marshaling methods.
func (p *plan) isCustomScalar() bool {
	kind := p.typ.Kind()
	basic := kind == reflect.String || (reflect.Bool <= kind && kind <= reflect.Complex128)
	return p.form == formCustom && basic && p.typ != numberType
}

// changedByMethods returns what the scalar v would read back as, if its methods accept it but change it.
func (p *plan) changedByMethods(v reflect.Value) (read reflect.Value, changed bool) {
	if !p.isCustomScalar() {
		return read, false
	}
	read = p.zero()
	_, err := p.decode(encodingOf(p, v), read)
	return read, err == nil && compare(p, v, read) != nil
}

// bareEncoding returns the encoding of v without its methods, or nil if that is not needed or not safe.
func (p *plan) bareEncoding(v reflect.Value) []byte {
	normalized, changed := p.changedByMethods(v)
	t := scalarTypes[v.Kind()]
	if !changed || t == nil {
		return nil
	}
	if !bytes.Equal(encodingOf(p, v), encodingOf(p, v)) {
		return nil // A randomized encoding is a cipher or a salted hash, whose input must not be stored.
	}
	data := encodingOf(planFor(t, p.format), copyOf(v.Convert(t)))
	read := p.zero()
	if _, err := p.decode(data, read); err != nil {
		return nil
	}
	switch {
	case compare(p, v, read) == nil:
		return data
	case p.format != msgpackFormat, v.Kind() != reflect.String, v.Len() > math.MaxUint16:
		return nil
	case !read.Equal(normalized):
		return nil // Release 0.5 would read neither the value nor its normal form.
	}
	return append(binary.BigEndian.AppendUint16(bytes.Clone(verbatimMark), uint16(v.Len())), v.String()...)
}

// isVerbatim reports whether data begins with a verbatim string of p's type.
func (p *plan) isVerbatim(data []byte) bool {
	return p.form == formCustom && p.typ.Kind() == reflect.String && bytes.HasPrefix(data, verbatimMark)
}

// Normalized returns valid data in a form whose strings all pass through their unmarshaling methods, as they do in
// release 0.5. It returns nil if they already do.
func (c *Codec) Normalized(data []byte) []byte {
	if c.format != msgpackFormat || c.plan().traits&hasDoubt == 0 || !bytes.Contains(data, verbatimMark) {
		return nil
	}
	root := c.format.parse(data)
	for queue := []*node{root}; len(queue) > 0; queue = append(queue[1:], queue[0].children...) {
		for _, encoded := range []*[]byte{&queue[0].key, &queue[0].raw} {
			if rest, found := bytes.CutPrefix(*encoded, verbatimMark); found {
				*encoded = append([]byte{msgpcode.Str16}, rest...)
			}
		}
	}
	return c.format.write(root)
}

func changesScalar(t reflect.Type) error {
	return fmt.Errorf("this %v would read back as another value; make its marshaling methods store it, "+
		"or give it an Equal method that allows the change", t)
}

// findChangedScalar fails if the methods of p have changed a scalar in it by calling the scalar's own methods.
// It ignores positions, because they may reorder a list.
func findChangedScalar(p *plan, written, read reflect.Value) error {
	missing := map[any]bool{}
	visitScalars(p, written, visited{}, func(p *plan, v reflect.Value) {
		if _, changed := p.changedByMethods(v); changed {
			missing[v.Interface()] = true
		}
	})
	visitScalars(p, read, visited{}, func(_ *plan, v reflect.Value) { delete(missing, v.Interface()) })
	for value := range missing {
		return changesScalar(reflect.TypeOf(value))
	}
	return nil
}

// visitScalars calls visit for each scalar with marshaling methods in the exported content of v.
func visitScalars(p *plan, v reflect.Value, seen visited, visit func(*plan, reflect.Value)) {
	if !v.IsValid() || p.traits&hasDoubt == 0 || !seen.enter(v, v) {
		return
	}
	switch {
	case p.isCustomScalar():
		visit(p, v)
	case v.Kind() == reflect.Pointer:
		visitScalars(p.elem, v.Elem(), seen, visit)
	case p.key != nil:
		for key, elem := range v.Seq2() {
			visitScalars(p.key, copyOf(key), seen, visit)
			visitScalars(p.elem, copyOf(elem), seen, visit)
		}
	case p.elem != nil:
		for i := range v.Len() {
			visitScalars(p.elem, v.Index(i), seen, visit)
		}
	}
	for _, f := range p.members {
		visitScalars(f.plan, f.of(v), seen, visit)
	}
}
