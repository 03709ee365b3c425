package kvmachine

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/store/streamindex"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

const (
	indexHeaderSize = 24 // kind, releases, 0 (2), number of rows 4, first row 8, reading 8; then the blocks
	blockHeaderSize = 12 // generation 8, length 4
	// maxIndexRows is the most rows that one entry indexes.
	maxIndexRows = 1 << 14
)

// indexCommand advances the stream clock, and moves the oldest rows of the journal into blocks.
type indexCommand struct {
	// first is the number of the first row. It does not matter if rows is 0.
	first   uint64
	rows    int
	reading uint64
	// blocks has a block for each stream with such rows, in the order of their first rows. It extends
	// to the end of the entry.
	blocks []byte
	// releases marks an entry that trims all expired streams. A full disk accepts it.
	releases bool
}

func appendIndex(dst []byte, c indexCommand) []byte {
	dst = append(appendEnvelope(dst, indexHeaderSize+len(c.blocks)), commandIndex, flag(c.releases), 0, 0)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(c.rows))
	dst = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(dst, c.first), c.reading)
	return append(dst, c.blocks...)
}

func (r *cursor) indexCommand() indexCommand {
	h := r.take("index", indexHeaderSize)
	if h == nil {
		return indexCommand{}
	}
	r.zero("index", h[2:4])
	rows, reading := binary.LittleEndian.Uint32(h[4:]), binary.LittleEndian.Uint64(h[16:])
	if rows > maxIndexRows || reading >= 1<<62 {
		r.fail("index", "expected at most %d rows and a reading below 2^62, found %d and %d",
			maxIndexRows, rows, reading)
	}
	return indexCommand{first: binary.LittleEndian.Uint64(h[8:]), rows: int(rows), reading: reading,
		releases: r.flag("index", h[1]), blocks: r.take("blocks", len(r.Rest))}
}

// blockPlan lists the streams of some journal rows, in the order of their first rows.
type blockPlan struct {
	blocks []plannedBlock
	places map[*stream]int
	last   int
}

type plannedBlock struct {
	stream *stream
	rows   int
	// extent is set once the block was found in an entry.
	extent streamindex.Extent
}

// find returns the block of a stream, nil if it has none yet.
func (p *blockPlan) find(v *stream) *plannedBlock {
	if len(p.blocks) == 0 || p.blocks[p.last].stream != v {
		place, ok := p.places[v]
		if !ok {
			return nil
		}
		p.last = place
	}
	return &p.blocks[p.last]
}

// add counts one more row of a stream.
func (p *blockPlan) add(v *stream) {
	if b := p.find(v); b != nil {
		b.rows++
		return
	}
	if p.places == nil {
		p.places = map[*stream]int{}
	}
	p.last = len(p.blocks)
	p.places[v], p.blocks = p.last, append(p.blocks, plannedBlock{stream: v, rows: 1})
}

// index applies an index entry. One that is stale or wrong is refused and changes nothing.
func (s *applier) index(c *indexCommand) (refusal, err error) {
	t := s.streams
	if (c.rows > 0 && c.first != t.journal.first) || c.rows > len(t.journal.rows) {
		return &model.InvalidError{Field: "index", Problem: fmt.Sprintf(
			"expected up to %d rows from %d, found %d from %d",
			len(t.journal.rows), t.journal.first, c.rows, c.first)}, nil
	}
	var plan blockPlan
	for _, row := range t.journal.rows[:c.rows] {
		if row.stream != nil && !row.stream.deleted {
			plan.add(row.stream)
		}
	}
	if refusal := s.findBlocks(c.blocks, plan.blocks); refusal != nil {
		return refusal, nil
	}
	t.clock, t.unsaved = max(t.clock, c.reading), true
	for _, b := range plan.blocks {
		v := b.stream
		rows := v.index.Pending[:b.rows]
		v.addSegments(rows, t.clock)
		v.index.Tree = v.index.Add(b.extent, rows)
		if v.index.Pending = v.index.Pending[b.rows:]; len(v.index.Pending) == 0 {
			v.index.Pending = nil
		}
		s.retain(v)
	}
	s.expireStreams(c.releases)
	return nil, t.journal.drop(s.batch, c.rows)
}

// findBlocks checks that the entry has exactly the bytes of each planned block, and sets their extents.
// It skips other blocks: their streams were deleted after the entry was proposed.
func (s *applier) findBlocks(blocks []byte, plan []plannedBlock) (refusal error) {
	r, end := newCursor(blocks), s.entry.Position+raft.Position(len(s.entry.Body))
	var want []byte
	for len(r.Rest) > 0 {
		generation := r.number()
		block := r.text()
		if r.Err != nil {
			return r.Err
		}
		if len(plan) == 0 || plan[0].stream.generation != generation {
			continue
		}
		index := &plan[0].stream.index
		if want = index.AppendBlock(want[:0], index.Pending[:plan[0].rows]); !bytes.Equal(block, want) {
			return malformed("index", "expected the pending rows of stream %q, found others", plan[0].stream.name)
		}
		plan[0].extent = streamindex.ExtentOf(end-raft.Position(len(r.Rest)+len(block)), block)
		plan = plan[1:]
	}
	if len(plan) > 0 {
		return malformed("index", "expected a block of stream %q, found none", plan[0].stream.name)
	}
	return nil
}
