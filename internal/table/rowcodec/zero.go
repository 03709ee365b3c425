package rowcodec

import (
	"bytes"
	"reflect"
)

// A zero value is stored even if its own methods refuse or change it, as they may an enum that is not set, or the date
// 0000-00-00. It is no secret, so it needs no tag.

// null returns the encoding of nil.
func (f format) null() string {
	if f == jsonFormat {
		return "null"
	}
	return "\xc0"
}

// zeroMark returns the empty map, which stands for the zero value of a type whose unmarshaling method refuses it.
func (f format) zeroMark() string {
	if f == jsonFormat {
		return "{}"
	}
	return "\x80"
}

func (p *plan) hasMethods() bool {
	return p.form == formCustom && (p.format.marshaler(p.typ) != nil || p.format.unmarshaler(p.typ) != nil)
}

// isOnlyRead reports whether p has parts and only an unmarshaling method, so that the codec may write the parts itself.
func (p *plan) isOnlyRead() bool {
	hasParts := p.elem != nil || len(p.fields) > 0
	return hasParts && p.hasMethods() && !p.selfCoded && p.format.marshaler(p.typ) == nil
}

// refusesZero reports whether v is a zero value that its own methods can't store.
func (p *plan) refusesZero(v reflect.Value) bool {
	if p.form != formCustom || !v.IsZero() || !p.hasMethods() {
		return false
	}
	_, err := p.marshal(v)
	return err != nil
}

// refusesZeroKey is refusesZero for the key of a map, for which JSON calls other methods.
func (p *plan) refusesZeroKey(key reflect.Value) bool {
	if !key.IsZero() || !p.hasMethods() {
		return false
	}
	set := reflect.MakeMap(setOf(p.typ))
	set.SetMapIndex(key, reflect.ValueOf(true))
	_, err := p.held(set.Type()).marshal(copyOf(set))
	return err != nil
}

// zeroKey returns the name under which JSON stores such a key.
func (p *plan) zeroKey() string {
	if zero := p.zero(); zero.CanInt() || zero.CanUint() {
		return "0"
	}
	return ""
}

// zeroEncoding returns what stands for v, or nil if its methods store it or nothing can. place is the plan that reads
// it, which is p or a pointer to it.
func (p *plan) zeroEncoding(v reflect.Value, place *plan, inInterface bool) []byte {
	switch {
	case !inInterface && p.refusesZero(v):
	case inInterface && v.IsZero() && p.hasMethods() && (encodingOf(p, v) == nil || p.loses(v)):
		return p.bareZero() // No method will read it.
	default:
		return nil
	}
	// Release 0.12 fails on the last of these, unless it is a former encoding.
	candidates := [][]byte{[]byte(p.format.null()), p.bareZero()}
	if p.format == msgpackFormat && v.Kind() == reflect.String {
		candidates = append(candidates, append(bytes.Clone(verbatimMark), 0, 0))
	}
	for _, data := range append(candidates, []byte(p.format.zeroMark())) {
		read := place.zero()
		if _, err := place.decode(data, read); err != nil {
			continue
		}
		if read = reflect.Indirect(read); read.IsValid() && read.IsZero() {
			return data
		}
	}
	return nil
}

// bareZero returns the zero of a scalar without its methods, and otherwise the empty map.
func (p *plan) bareZero() []byte {
	t := scalarTypes[p.typ.Kind()]
	if t == nil {
		return []byte(p.format.zeroMark())
	}
	plain := planFor(t, p.format)
	return encodingOf(plain, plain.zero())
}

// isZeroMark reports whether data begins with the mark for a zero value of p's type.
func (p *plan) isZeroMark(data []byte) bool {
	return bytes.HasPrefix(data, []byte(p.format.zeroMark())) && p.hasMethods()
}

// isBareZero reports whether written is a zero value with methods, and read what an interface makes of its bareZero.
func (p *plan) isBareZero(written, read reflect.Value) bool {
	if !read.IsValid() || !written.IsZero() || !p.hasMethods() {
		return false
	}
	return sameScalar(written, read) || (read.Type() == objectType && read.Len() == 0)
}
