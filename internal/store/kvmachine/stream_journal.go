package kvmachine

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/store/streamindex"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

const (
	// pageAttribute is a page of the journal: slot (2) → page number (8), rows. Pages reuse the slots,
	// so that an engine on disk does not accumulate deleted keys.
	pageAttribute = 'p'
	pageRows      = 32
	pageSlots     = 2 * maxPending / pageRows // more than the pending rows can fill
	// journalRowSize: generation 8, position 8, checksum 8, entry 8, revision 8, time 8, length 4.
	journalRowSize = 52
	fullPageSize   = 8 + pageRows*journalRowSize
)

// journal lists the pending rows of all streams in the order of the log, and numbers them from 0. The
// engine holds them in pages, so that a batch of appends costs few writes, however many streams it
// has. Pages depend only on the rows' numbers, and so are the same on every replica.
type journal struct {
	// first is the number of rows[0]. Earlier rows have been indexed.
	first uint64
	// rows is only appended to and cut at the front, so a copy of the slice stays valid.
	rows []journalRow
	// page is the last page unless that is full. The engine may refer to it, so it is only appended to.
	page    []byte
	unsaved bool
}

// journalRow stands for the oldest row of a stream that no earlier journalRow stands for.
type journalRow struct {
	// stream may have been deleted since. It is nil if that was before the machine was loaded.
	stream *stream
	entry  statemachine.Index
}

func pageKey(page uint64) []byte {
	return binary.BigEndian.AppendUint16(append(make([]byte, 0, 3), pageAttribute), uint16(page%pageSlots))
}

func (j *journal) add(batch statemachine.Batch, v *stream, row *streamindex.Row) error {
	if j.page == nil {
		j.page = binary.LittleEndian.AppendUint64(make([]byte, 0, fullPageSize), (j.first+uint64(len(j.rows)))/pageRows)
	}
	j.rows, j.unsaved = appendDoubling(j.rows, journalRow{v, row.Entry}), true
	if j.page = appendJournalRow(j.page, v.generation, row); len(j.page) < fullPageSize {
		return nil
	}
	err := j.save(batch)
	j.page = nil
	return err
}

func appendJournalRow(dst []byte, generation uint64, r *streamindex.Row) []byte {
	for _, n := range [...]uint64{
		generation, uint64(r.Position), r.Checksum, uint64(r.Entry), r.Revision, uint64(r.Time),
	} {
		dst = binary.LittleEndian.AppendUint64(dst, n)
	}
	return binary.LittleEndian.AppendUint32(dst, r.Length)
}

func parseJournalRow(b []byte) (generation uint64, r streamindex.Row) {
	c := newCursor(b)
	generation, r.Position, r.Checksum = c.number(), raft.Position(c.number()), c.number()
	r.Entry, r.Revision, r.Time = raft.Index(c.number()), c.number(), int64(c.number())
	r.Length = binary.LittleEndian.Uint32(c.Rest)
	return generation, r
}

// save writes the last page if it has changed.
func (j *journal) save(batch statemachine.Batch) error {
	if !j.unsaved {
		return nil
	}
	j.unsaved = false
	return setAttribute(batch, pageKey(pageNumber(j.page)), slices.Clip(j.page))
}

func pageNumber(page []byte) uint64 { return binary.LittleEndian.Uint64(page) }

// drop removes the first n rows, and the pages that end with them.
func (j *journal) drop(batch statemachine.Batch, n int) error {
	page := j.first / pageRows
	if j.first, j.rows = j.first+uint64(n), j.rows[n:]; len(j.rows) == 0 {
		j.rows = nil
	}
	for ; page < j.first/pageRows; page++ {
		if err := setAttribute(batch, pageKey(page), nil); err != nil {
			return err
		}
	}
	return nil
}

// isPage reports whether an attribute is a well-formed page.
func isPage(a statemachine.Attribute) bool {
	n := len(a.Value)
	return n > 8 && n <= fullPageSize && (n-8)%journalRowSize == 0 && bytes.Equal(a.Key, pageKey(pageNumber(a.Value)))
}

// load reads the rows from pages, which it keeps. add is called for each pending row, and returns the
// row's stream. REQUIRES: first is set.
func (j *journal) load(pages [][]byte, add func(generation uint64, row streamindex.Row) *stream) error {
	slices.SortFunc(pages, func(a, b []byte) int { return cmp.Compare(pageNumber(a), pageNumber(b)) })
	next := j.first - j.first%pageRows
	for _, page := range pages {
		if at := pageNumber(page) * pageRows; at != next {
			return fmt.Errorf("kv: expected the engine's next page of pending messages at row %d, found %d", next, at)
		}
		for b := range slices.Chunk(page[8:], journalRowSize) {
			if next++; next > j.first {
				generation, row := parseJournalRow(b)
				j.rows = append(j.rows, journalRow{add(generation, row), row.Entry})
			}
		}
		if len(page) < fullPageSize {
			j.page = page
		}
	}
	if next < j.first {
		return fmt.Errorf("kv: expected the engine's pages of pending messages to reach row %d, found %d",
			j.first, next)
	}
	return nil
}
