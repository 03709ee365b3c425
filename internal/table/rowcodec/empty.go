package rowcodec

import (
	"bytes"
	"encoding/binary"
	"reflect"
	"regexp"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/msgpackscan"
)

// holdsValue reports whether n, whose Go type is not known, is anything but an empty or zero value.
func (f format) holdsValue(n *node) bool {
	switch n.shape {
	case shapeList:
		// Several zeros are taken for an array. Hardly any array has the length 1.
		return len(n.children) == 1 || slices.ContainsFunc(n.children, f.holdsValue)
	case shapeMap:
		// A struct is empty if its fields are. In a set, or a map by numbers, the keys are content.
		isSet := len(n.children) > 0
		for _, child := range n.children {
			if f.tokenOf(child.key).Kind != msgpackscan.String || f.holdsValue(child) {
				return true
			}
			isSet = isSet && child.shape == shapeMap && len(child.children) == 0
		}
		return isSet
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
		// MessagePack stores what a marshaling method writes as bytes, so its strings are real ones.
		return content != "" && (f == msgpackFormat || !zeroText.MatchString(content))
	case []byte:
		return len(content) > 0 && !zeroText.Match(content) && !isZeroBinary(content)
	}
	return !v.Elem().IsZero()
}

// zeroText matches the text of a zero number, bool, duration, date, time, UUID or other ID.
var zeroText = regexp.MustCompile(
	`^(0|0\.0+|false|0s|0000-00-00(T00:00:00)?|00:00:00|0001-01-01T00:00:00Z|[0-]{20,})$`)

// isZeroBinary reports whether data is an array of zeros, or a zero decimal or network.
func isZeroBinary(data []byte) bool {
	switch len(data) {
	case 1:
		return data[0] == 0xff // This is the zero netip.Prefix. A single byte is no array.
	case 17:
		return false // So many zeros are the network ::/0.
	case 5:
		// A decimal is a small exponent and the gob of a big.Int. Five zeros are the network 0.0.0.0/0.
		exponent := int32(binary.BigEndian.Uint32(data))
		return exponent == int32(int8(exponent)) && data[4] == 2
	}
	return len(bytes.Trim(data, "\x00")) == 0
}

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
