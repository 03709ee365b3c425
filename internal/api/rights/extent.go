package rights

// Extent is the kind of target that a need has.
type Extent uint8

// The extents.
const (
	OfGroup Extent = iota
	OfKey
	OfRange
	OfStream
)

// Extent returns the key, the range or the name of the stream that a need is about. A nil to means
// no upper bound.
func (n *Need) Extent() (from, to []byte, kind Extent) {
	switch {
	case n.stream:
		kind = OfStream
	case n.scope == oneKey:
		kind = OfKey
	case n.scope == keyRange:
		kind = OfRange
	}
	return n.from, n.to, kind
}
