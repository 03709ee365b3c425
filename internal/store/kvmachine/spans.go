package kvmachine

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sort"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// spanHeaderSize is the size of a span without its bounds: from length 2, to length 2.
const spanHeaderSize = 4

// spanSet is a set of keys, as spans that are sorted, disjoint and not empty.
type spanSet []model.Span

// newSpanSet returns the union of spans, in their memory.
func newSpanSet(spans []model.Span) spanSet {
	spans = slices.DeleteFunc(spans, func(s model.Span) bool { return endsBy(s, s.From) })
	slices.SortFunc(spans, func(a, b model.Span) int { return bytes.Compare(a.From, b.From) })
	set := spans[:0]
	for _, s := range spans {
		last := len(set) - 1
		switch {
		case last < 0 || endsBy(set[last], s.From):
			set = append(set, s)
		case len(s.To) == 0 || endsBy(set[last], s.To):
			set[last].To = s.To
		}
	}
	return set
}

// endsBy reports whether all keys of s are below key.
func endsBy(s model.Span, key []byte) bool { return len(s.To) > 0 && bytes.Compare(s.To, key) <= 0 }

// overlaps reports whether two sets have a key in common. It takes one binary search for each time
// that their spans alternate.
func (a spanSet) overlaps(b spanSet) bool {
	for len(b) > 0 {
		a = a[sort.Search(len(a), func(i int) bool { return !endsBy(a[i], b[0].From) }):]
		if len(a) > 0 && !endsBy(b[0], a[0].From) {
			return true
		}
		a, b = b, a
	}
	return false
}

// appendWritten appends the keys that ops may write, in either branch of a nested transaction.
func appendWritten(spans []model.Span, ops []model.Op) []model.Span {
	for i := range ops {
		switch op := &ops[i]; op.Kind {
		case model.OpPut, model.OpDelete, model.OpAdd:
			spans = append(spans, model.Span{From: op.Key, To: append(slices.Clip(op.Key), 0)})
		case model.OpDeleteRange:
			from, to := op.Range.Bounds()
			spans = append(spans, model.Span{From: from, To: to})
		case model.OpTxn:
			spans = appendWritten(appendWritten(spans, op.Txn.Success), op.Txn.Failure)
		}
	}
	return spans
}

func spansSize(spans []model.Span) int {
	size := 4
	for _, s := range spans {
		size += spanHeaderSize + len(s.From) + len(s.To)
	}
	return size
}

// appendSpans appends the number of spans, and then each of them.
func appendSpans(dst []byte, spans []model.Span) []byte {
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(spans)))
	for _, s := range spans {
		dst = binary.LittleEndian.AppendUint16(dst, uint16(len(s.From)))
		dst = binary.LittleEndian.AppendUint16(dst, uint16(len(s.To)))
		dst = append(append(dst, s.From...), s.To...)
	}
	return dst
}

// spans reads what appendSpans has written. The bounds are parts of the input.
func (r *cursor) spans() (spans []model.Span) {
	count := r.take("spans", 4)
	if count == nil {
		return nil
	}
	for range r.count("spans", count, spanHeaderSize) {
		if h := r.take("span", spanHeaderSize); h != nil {
			from := r.take("from", int(binary.LittleEndian.Uint16(h)))
			spans = append(spans, model.Span{From: from, To: r.take("to", int(binary.LittleEndian.Uint16(h[2:])))})
		}
	}
	return spans
}
