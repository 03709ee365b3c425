package kvmachine

import (
	"bytes"
	"encoding/binary"
	"io"

	"github.com/ledgerkv/ledgerkv/internal/store/streamindex"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// The attributes of streams, besides the journal's pages (docs/internals/format/streams.md, "Streams").
const (
	streamAttribute = 's' // name → optional extension, generation (8), retention (16), tree, segments
	tableAttribute  = 't' // → highest generation (8), clock (8), first pending row (8), default retention (16)

	tableSize = 24 + retentionSize
)

// save writes what has changed since the last commit. Appends without a delay change only the journal.
func (t *streamTable) save(batch statemachine.Batch) error {
	for _, v := range t.changed {
		if !v.unsaved {
			continue
		}
		v.unsaved, v.record = false, nil
		if !v.deleted {
			t.scratch = v.appendRecord(t.scratch[:0])
			v.record = bytes.Clone(t.scratch)
		}
		if err := setAttribute(batch, attributeKey(streamAttribute, []byte(v.name)), v.record); err != nil {
			return err
		}
	}
	if t.unsaved {
		t.unsaved = false
		if err := setAttribute(batch, []byte{tableAttribute}, t.record()); err != nil {
			return err
		}
	}
	return t.journal.save(batch)
}

func (t *streamTable) record() []byte {
	b := make([]byte, 0, tableSize)
	for _, n := range [...]uint64{t.generation, t.clock, t.journal.first} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	return appendRetention(b, t.retention)
}

// appendRecord encodes each segment relative to the previous one.
func (v *stream) appendRecord(dst []byte) []byte {
	dst = v.appendExtension(dst)
	dst = appendRetention(binary.LittleEndian.AppendUint64(dst, v.generation), v.retention)
	dst = streamindex.AppendTree(dst, v.index.Tree)
	var last segment
	for _, s := range v.segments {
		for _, n := range [...]uint64{
			s.offset - last.offset, s.before - last.before, uint64(s.entry - last.entry),
			s.oldest - last.newest, s.newest - s.oldest,
		} {
			dst = binary.AppendUvarint(dst, n)
		}
		if v.moving() {
			dst = binary.AppendUvarint(dst, uint64(s.copied))
		}
		last = s
	}
	return dst
}

// appendExtension encodes the state of trims, moves and delays, if there is any. It begins with 0 in
// place of a generation.
func (v *stream) appendExtension(dst []byte) []byte {
	if v.moves == 0 && v.trimmed.offset == 0 && v.delayed.to == 0 && !v.moving() {
		return dst
	}
	for _, n := range [...]uint64{0, v.moves, v.trimmed.offset, v.trimmed.before, v.delayed.from, v.delayed.to} {
		dst = binary.LittleEndian.AppendUint64(dst, n)
	}
	return streamindex.AppendTree(dst, v.copies)
}

// parseStream returns the stream of a record, which it keeps, or nil if the record is malformed.
func parseStream(name string, record []byte) *stream {
	r := newCursor(record)
	v := &stream{name: name, record: record, generation: r.number()}
	if v.generation == 0 {
		v.moves = r.number()
		v.trimmed = trimPoint{r.number(), r.number()}
		v.delayed = delayedRange{r.number(), r.number()}
		if r.Err == nil {
			v.copies, r.Rest, r.Err = streamindex.DecodeTree(r.Rest)
		}
		v.generation = r.number()
	}
	v.retention = r.retention()
	tree, rest, err := streamindex.DecodeTree(r.Rest)
	if r.Err != nil || err != nil || v.generation == 0 {
		return nil
	}
	v.index.Tree, v.appended = tree, sizeBefore(tree.End)
	fields := 5
	if v.moving() {
		fields++
	}
	for s := (segment{}); len(rest) > 0; v.segments = append(v.segments, s) {
		var d [6]uint64
		for i := range fields {
			n := 0
			if d[i], n = binary.Uvarint(rest); n <= 0 {
				return nil
			}
			rest = rest[n:]
		}
		oldest := s.newest + d[3]
		s = segment{s.offset + d[0], s.before + d[1], s.entry + statemachine.Index(d[2]), oldest, oldest + d[4],
			statemachine.Index(d[5])}
		if s.offset >= tree.End.Offset || s.before >= v.appended {
			return nil
		}
	}
	return v
}

// streamLoader fills an empty table from an engine's attributes.
type streamLoader struct {
	table *streamTable
	pages [][]byte
}

// load takes an attribute, and reports whether it is a well-formed one of streams.
func (l *streamLoader) load(a statemachine.Attribute) bool {
	switch t := l.table; {
	case len(a.Key) == 1 && a.Key[0] == tableAttribute && len(a.Value) == tableSize:
		r := newCursor(a.Value)
		t.generation, t.clock, t.journal.first, t.retention = r.number(), r.number(), r.number(), r.retention()
	case len(a.Key) > 1 && a.Key[0] == streamAttribute:
		v := parseStream(string(a.Key[1:]), bytes.Clone(a.Value))
		if v == nil {
			return false
		}
		info := v.info()
		t.byName[v.name], t.messages, t.bytes = v, t.messages+info.Next-info.First, t.bytes+info.Bytes
		t.rank(v)
		t.touch(v, false)
	case isPage(a):
		l.pages = append(l.pages, bytes.Clone(a.Value))
	default:
		return false
	}
	return true
}

// finish adds the pending rows to their streams.
func (l *streamLoader) finish() error {
	t := l.table
	byGeneration := make(map[uint64]*stream, len(t.changed))
	for _, v := range t.changed {
		byGeneration[v.generation] = v
	}
	return t.journal.load(l.pages, func(generation uint64, row streamindex.Row) *stream {
		v := byGeneration[generation]
		if v != nil {
			t.addRow(v, row)
		}
		return v
	})
}

// streamsCopy is the state of the streams for a hash. It refers only to memory that is never modified.
type streamsCopy struct {
	// table is nil if the store never had a stream or a default retention.
	table   []byte
	pending uint64
	streams []streamCopy
}

type streamCopy struct {
	name    string
	record  []byte
	pending []streamindex.Row
}

// copy returns the state between two calls of Apply.
func (t *streamTable) copy() streamsCopy {
	table := t.record()
	if bytes.Equal(table, make([]byte, tableSize)) {
		return streamsCopy{}
	}
	c := streamsCopy{table, uint64(len(t.journal.rows)), make([]streamCopy, 0, len(t.byName))}
	t.committed.byName.Ascend(func(s namedStream) bool { // Only the applier changes it.
		c.streams = append(c.streams, streamCopy{s.name, s.stream.record, s.stream.index.Pending})
		return true
	})
	return c
}

// hash adds nothing for a store without streams, whose hash is thus the same as on older nodes.
func (c *streamsCopy) hash(sum io.Writer) {
	if c.table == nil {
		return
	}
	_, _ = sum.Write(c.table) // A hash does not fail.
	writeNumbers(sum, c.pending, uint64(len(c.streams)))
	var b []byte
	for _, s := range c.streams {
		b = appendText(appendText(b[:0], s.name), s.record)
		_, _ = sum.Write(appendText(b, streamindex.AppendRows(nil, s.pending)))
	}
}
