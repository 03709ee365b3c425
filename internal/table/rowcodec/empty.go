package rowcodec

import (
	"reflect"
	"slices"
	"time"
)

// holdsValue reports whether n, whose Go type is not known, is anything but an empty or zero value.
func (f format) holdsValue(n *node) bool {
	if n.shape != shapeScalar {
		// A struct or array of zeros is stored like a map or slice of zeros, whose keys or length are content.
		return len(n.children) > 0
	}
	var content any
	v := reflect.ValueOf(&content).Elem()
	if _, err := planFor(v.Type(), f).decode(n.raw, v); err != nil {
		return true
	}
	switch content := content.(type) {
	case nil:
		return false
	case time.Time:
		return !content.IsZero()
	case string:
		return !slices.Contains(zeroTexts, content)
	case []byte:
		return !slices.Contains(zeroTexts, string(content))
	}
	return !v.Elem().IsZero()
}

// zeroTexts has the encodings of the zero string, time and UUID.
var zeroTexts = []string{"", "0001-01-01T00:00:00Z", "00000000-0000-0000-0000-000000000000", string(make([]byte, 16))}

// repeatsKnown reports whether an unknown field of the stored struct is a known one under its second name.
func (p *plan) repeatsKnown(stored, unknown *node) bool {
	marked := slices.DeleteFunc(slices.Clone(stored.children), func(n *node) bool { return n.key[0] != aliasMark })
	for pair := range slices.Chunk(marked, 2) {
		if i := slices.Index(pair, unknown); i >= 0 && len(pair) == 2 {
			other := pair[1-i]
			f := p.lookup(other.name)
			return f != nil && f.alias == "" && other.hash() == unknown.hash()
		}
	}
	return false
}
