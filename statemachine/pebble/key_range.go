package pebble

import (
	"bytes"
	"slices"
)

// keyRange is the keys in [from, to). A nil to means no upper bound.
type keyRange struct{ from, to []byte }

func (r keyRange) endsBy(key []byte) bool { return r.to != nil && bytes.Compare(r.to, key) <= 0 }
func (r keyRange) empty() bool            { return r.endsBy(r.from) }
func (r keyRange) has(key []byte) bool    { return bytes.Compare(r.from, key) <= 0 && !r.endsBy(key) }

// noKeys is an empty range.
var noKeys = keyRange{[]byte{}, []byte{}}

// within returns the keys that are in both ranges.
func (r keyRange) within(o keyRange) keyRange {
	if bytes.Compare(r.from, o.from) < 0 {
		r.from = o.from
	}
	if o.to != nil && !r.endsBy(o.to) {
		r.to = o.to
	}
	return r
}

// hull returns the smallest range that has both.
func (r keyRange) hull(o keyRange) keyRange {
	if bytes.Compare(o.from, r.from) < 0 {
		r.from = o.from
	}
	if o.to == nil || r.endsBy(o.to) {
		r.to = o.to
	}
	return r
}

// after returns what remains of r after its first part, or in reverse its last.
func (r keyRange) after(part keyRange, reverse bool) keyRange {
	switch {
	case reverse:
		return keyRange{r.from, part.from}
	case part.to == nil:
		return noKeys
	}
	return keyRange{part.to, r.to}
}

// clone returns the range in new memory. Its from is not nil, so it can become the end of another range.
func (r keyRange) clone() keyRange { return keyRange{append([]byte{}, r.from...), bytes.Clone(r.to)} }

// successor returns the next possible key after key, in new memory.
func successor(key []byte) []byte { return slices.Concat(key, []byte{0}) }
