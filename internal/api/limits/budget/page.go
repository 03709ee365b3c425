package budget

import "math"

// pagesPerPool is how many shortened pages of large items fit in the pool of answers. A page of the
// smallest items still fits once: ItemBytes is four times what they count in a page's size.
const pagesPerPool = 4

// Paged calls read, which reads a range with Read for a client that continues after the last key. A
// result that could never fit is read again within MaxBytes, instead of being refused. A result that
// fits stays whole. h may be nil.
func Paged[T any](h *Hold, read func() (T, error)) (T, error) {
	if h == nil {
		return read()
	}
	h.read.paged = true
	defer func() { h.read.paged, h.read.shortened = false, false }()
	return read()
}

// MaxBytes returns the size at which the current read must end its page; see Paged.
func (h *Hold) MaxBytes() int {
	if h == nil || !h.read.shortened {
		return math.MaxInt
	}
	return h.PageBytes()
}

// PageBytes returns the size of a shortened page, as model.RangeOptions.MaxBytes counts it.
func (h *Hold) PageBytes() int {
	if h == nil {
		return math.MaxInt
	}
	return int(h.conn.budget.maxAnswer.Load()) / (pagesPerPool * max(h.read.copies, 1))
}
