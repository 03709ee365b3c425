package rowcodec

import (
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/msgpackscan"
)

// Recorded has the kinds with which programs have written each field, by FieldKind.Stored.
type Recorded map[string][]string

// mayBeMap reports whether a program has written a field of this name as a map, or as a type that may hold one.
func (r Recorded) mayBeMap(name string) bool {
	for path, kinds := range r {
		field, hasElements := strings.CutSuffix(path, "[]")
		if strings.HasSuffix(field, "."+name) && (hasElements || slices.Contains(kinds, "other")) {
			return true
		}
	}
	return false
}

// mayBePointer reports whether a program has written a field of this name as a pointer, in the element of a list.
func (r Recorded) mayBePointer(name string) bool {
	return slices.ContainsFunc(r[pointersRecord], func(path string) bool { return strings.HasSuffix(path, "."+name) })
}

// holdsValue reports whether the field n, whose Go type is not known, is anything but an empty or zero value.
func (f format) holdsValue(n *node, recorded Recorded) bool {
	if n.hasValue || (string(n.raw) != f.null() && recorded.mayBePointer(n.name)) {
		return true
	}
	switch n.shape {
	case shapeList:
		return len(n.children) > 0
	case shapeMap:
		// A struct is empty if its fields are. A map is stored like a struct, but its keys are content.
		return slices.ContainsFunc(n.children, func(child *node) bool {
			inSet := child.shape == shapeMap && len(child.children) == 0
			isKey := inSet || f.tokenOf(child.key).Kind != msgpackscan.String || recorded.mayBeMap(n.name)
			return isKey || f.holdsValue(child, recorded)
		})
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
