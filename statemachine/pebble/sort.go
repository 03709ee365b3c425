package pebble

import (
	"cmp"
	"encoding/binary"
	"math/bits"
	"runtime"
	"slices"

	"github.com/cockroachdb/pebble/v2/batchrepr"
)

// recordSorter sorts the records of Pebble batches by key. Pebble would sort them too, but it follows
// two pointers for each comparison, and then reads the records in random order when it flushes them.
type recordSorter struct {
	records []byte
	order   []sortedRecord
	// expected is about how many records the next batch has.
	expected int
	// largest is the size of the largest record of the last batch.
	largest int
	// endStep, if set, is called after each stepWork of work.
	endStep func() (paused bool)
	work    int
}

// stepWork is about a millisecond of work. Comparing or moving a word counts 1, and reading a record recordWork.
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
	s.records, s.order = records, slices.Grow(s.order[:0], s.expected)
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
	for i, r := range s.order {
		if i%fetchRecords == 0 {
			s.fetch(s.order[i:], recordLines)
		}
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

const (
	// fetchRecords is how many records are fetched from memory together.
	fetchRecords = 32
	// keyLines and recordLines are how many cache lines are fetched of a record, to read its key or to copy it.
	keyLines, recordLines = 2, 4
)

// fetch loads the start of the first records into the CPU cache, so that the waits for memory overlap.
func (s *recordSorter) fetch(order []sortedRecord, lines uint32) {
	var sum byte
	for _, r := range order[:min(len(order), fetchRecords)] {
		for line := range lines {
			sum += s.records[r.start+min(line*lineBytes, r.end-r.start-1)]
		}
	}
	runtime.KeepAlive(sum) // or the compiler drops the loads
}

const (
	// maxSortDepth bounds the recursion of sort, in bytes of a common prefix.
	maxSortDepth = 256
	// Up to fewRecords are sorted by comparing their keys, and up to fewWords by comparing their words.
	fewRecords, fewWords = 4, 24
)

// sort sorts records whose keys agree in the first depth bytes, 8 bytes at a time.
func (s *recordSorter) sort(order []sortedRecord, depth int) {
	longer := false
	if len(order) > fewRecords && depth < maxSortDepth {
		longer = s.loadWords(order, depth)
	}
	if !longer {
		slices.SortFunc(order, func(a, b sortedRecord) int {
			return cmp.Or(compare(s.key(a), s.key(b)), cmp.Compare(a.start, b.start))
		})
		return
	}
	s.sortByWord(order)
	for fetched := 0; len(order) > 0; {
		n := 1
		for n < len(order) && order[n].word == order[0].word {
			n++
		}
		if n > 1 {
			if fetched < n {
				s.fetch(order, keyLines)
				fetched = fetchRecords
			}
			s.sort(order[:n], depth+8)
		}
		order = order[n:]
		fetched -= n
	}
}

// loadWords sets the records' words to the 8 bytes at depth, and reports whether any key is longer than depth.
func (s *recordSorter) loadWords(order []sortedRecord, depth int) (longer bool) {
	for i := range order {
		if i%fetchRecords == 0 {
			s.fetch(order[i:], keyLines)
		}
		var word [8]byte
		key := s.key(order[i])
		if prefix := key[:split(key)]; len(prefix) > depth {
			copy(word[:], prefix[depth:])
			longer = true
		}
		order[i].word = binary.BigEndian.Uint64(word[:])
	}
	return longer
}

// sortByWord is a radix sort in place, from the highest 8 bits in which the words differ. It need not be stable,
// because sort orders equal keys by their position.
func (s *recordSorter) sortByWord(order []sortedRecord) {
	s.count(2 * len(order))
	if len(order) <= fewWords {
		insertByWord(order)
		return
	}
	var differ uint64
	for _, r := range order {
		differ |= r.word ^ order[0].word
	}
	if differ == 0 {
		return
	}
	start := uint32(0)
	for _, end := range distribute(order, max(bits.Len64(differ)-8, 0)) {
		if end-start > 1 {
			s.sortByWord(order[start:end])
		}
		start = end
	}
}

// distribute orders records by the digit byte(word>>shift), and returns where the records of each digit end.
func distribute(order []sortedRecord, shift int) (ends [256]uint32) {
	for _, r := range order {
		ends[byte(r.word>>shift)]++
	}
	var next [256]uint32 // the first place of each digit that may still hold another digit
	for digit := 1; digit < len(ends); digit++ {
		next[digit] = ends[digit-1]
		ends[digit] += next[digit]
	}
	for digit := range ends {
		for next[digit] < ends[digit] {
			// Each swap puts one record in its place. No swap depends on the one before, so they overlap.
			for i := next[digit]; i < ends[digit]; i++ {
				place := &next[byte(order[i].word>>shift)]
				order[i], order[*place] = order[*place], order[i]
				*place++
			}
		}
	}
	return ends
}

// insertByWord is an insertion sort.
func insertByWord(order []sortedRecord) {
	for i, r := range order {
		for ; i > 0 && order[i-1].word > r.word; i-- {
			order[i] = order[i-1]
		}
		order[i] = r
	}
}
