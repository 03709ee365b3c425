package pebble

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/cockroachdb/pebble/v2/batchrepr"
)

// recordSorter sorts the records of Pebble batches by key. Pebble would sort them too, but it follows
// two pointers for each comparison, and then reads the records in random order when it flushes them.
type recordSorter struct {
	records []byte
	order   []sortedRecord
	// largest is the size of the largest record of the last batch.
	largest int
	// endStep, if set, is called after each stepWork of work.
	endStep func() (paused bool)
	work    int
}

// stepWork is about a millisecond of work. Comparing two words counts 1, and reading a record recordWork.
const stepWork, recordWork = 1 << 16, 8

func (s *recordSorter) count(work int) {
	s.work += work
	if s.work >= stepWork && s.endStep != nil {
		s.work = 0
		s.endStep()
	}
}

// sortedRecord is the record in records[start:end]. word is the part of its key that is being compared.
type sortedRecord struct {
	word       uint64
	start, end uint32
}

// batch returns the representation of a Pebble batch with the given records, sorted by key. Records
// with equal keys keep their order, so the last one wins.
func (s *recordSorter) batch(records []byte) ([]byte, error) {
	s.records, s.order = records, s.order[:0]
	defer func() { s.records = nil }()
	for r := batchrepr.Reader(records); len(r) > 0; {
		s.count(recordWork)
		start := len(records) - len(r)
		if _, _, _, _, err := r.Next(); err != nil {
			return nil, err
		}
		s.order = append(s.order, sortedRecord{start: uint32(start), end: uint32(len(records) - len(r))})
	}
	s.sort(s.order, 0)
	repr := make([]byte, batchrepr.HeaderLen, batchrepr.HeaderLen+len(records))
	batchrepr.SetCount(repr, uint32(len(s.order)))
	s.largest = 0
	for _, r := range s.order {
		s.count(recordWork)
		s.largest = max(s.largest, int(r.end-r.start))
		repr = append(repr, records[r.start:r.end]...)
	}
	return repr, nil
}

func (s *recordSorter) key(r sortedRecord) []byte {
	s.count(recordWork)
	_, key, _ := batchrepr.DecodeStr(s.records[r.start+1:]) // after the record's kind
	return key
}

// maxSortDepth bounds the recursion of sort, in bytes of a common prefix.
const maxSortDepth = 256

// sort sorts records whose keys agree in the first depth bytes, 8 bytes at a time.
func (s *recordSorter) sort(order []sortedRecord, depth int) {
	longer := false
	for i := range order {
		var word [8]byte
		key := s.key(order[i])
		if prefix := key[:split(key)]; len(prefix) > depth {
			longer = copy(word[:], prefix[depth:]) > 0
		}
		order[i].word = binary.BigEndian.Uint64(word[:])
	}
	if !longer || depth >= maxSortDepth {
		slices.SortFunc(order, func(a, b sortedRecord) int {
			return cmp.Or(compare(s.key(a), s.key(b)), cmp.Compare(a.start, b.start))
		})
		return
	}
	slices.SortFunc(order, func(a, b sortedRecord) int {
		s.count(1)
		if a.word < b.word || (a.word == b.word && a.start < b.start) {
			return -1
		}
		return 1
	})
	for len(order) > 0 {
		n := 1
		for n < len(order) && order[n].word == order[0].word {
			n++
		}
		if n > 1 {
			s.sort(order[:n], depth+8)
		}
		order = order[n:]
	}
}
