package query

import "github.com/ledgerkv/ledgerkv/internal/table/source"

// boundBytes is enough for the bounds of a usual query.
const boundBytes = 512

// queryMemory saves a query on a local replica its allocations. If it is nil, its methods allocate.
type queryMemory struct {
	// These are for the keys that the query computes.
	bounds            [boundBytes]byte
	usedBounds        int
	longKeys, rowKeys []byte
	storeKeys         [source.ChunkItems][]byte

	run  queryRun
	view view
}

// newRun returns a zero run, whose view uses reads. If those are not nil, the run is in their memory.
func newRun(reads *source.LocalReads) *queryRun {
	if reads == nil {
		return &queryRun{view: new(view)}
	}
	m, ok := reads.Memory.(*queryMemory)
	if !ok {
		m = new(queryMemory)
		reads.Memory = m
	}
	m.view.reads = reads
	m.view.memory = m
	m.run.view = &m.view
	return &m.run
}

// reset ends the use of the run and of all bounds. It has to precede the release of the reads.
func (m *queryMemory) reset() {
	if m == nil {
		return
	}
	m.run = queryRun{}
	m.view = view{}
	m.usedBounds = 0
}

// forBound returns an empty slice with a capacity of n, which is valid until reset.
func (m *queryMemory) forBound(n int) []byte {
	if m == nil || n > len(m.bounds)-m.usedBounds {
		return make([]byte, 0, n)
	}
	start := m.usedBounds
	m.usedBounds += n
	return m.bounds[start:start:m.usedBounds]
}
