package tablecatalog

import (
	"bytes"
	"iter"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/table/tablekey"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A reference lists the index values of a row, one per line. Old entries are found there, so removing them depends
// neither on decoding the old row nor on the index function. In format 1, a row has one reference in each index. In
// the compact format it has one in all, with a section for each index under the heading NAME/GENERATION.
const (
	referencesDir = "row/"
	// compactReferencesDir takes the place of an index's name, which can't have this character.
	compactReferencesDir = "@/"
)

// Listing is what a reference says about one index.
type Listing struct {
	// Values are sorted. Second are those of them for which the row has a second entry.
	Values, Second []string
}

// IsSecond reports whether the row has a second entry for a value.
func (s Listing) IsSecond(value string) bool { return slices.Contains(s.Second, value) }

// CompactReferences returns the prefix of a table's compact references.
func CompactReferences(table string) string { return table + "/index/" + compactReferencesDir }

// References is the prefix of the references, which are in the order of their rows.
func (l Layout) References() string { return string(l.ReferenceKey(nil)) }

// ReferenceKey returns the key of a row's reference.
func (l Layout) ReferenceKey(rowKey []byte) []byte {
	key := make([]byte, 0, len(l.Prefix)+len(referencesDir)+len(rowKey))
	if l.compact {
		key = append(append(key, l.Prefix[:l.tableBytes]...), compactReferencesDir...)
	} else {
		key = append(append(key, l.Prefix...), referencesDir...)
	}
	return l.appendFields(key, rowKey)
}

// RowOfReference is the inverse of ReferenceKey. The result shares no memory with key.
func (l Layout) RowOfReference(key []byte) (rowKey []byte) {
	if l.compact {
		return tablekey.AppendLong(nil, key[l.tableBytes+len(compactReferencesDir):])
	}
	return bytes.Clone(key[len(l.Prefix)+len(referencesDir):])
}

// Listed returns what a reference says about the index, and whether it has anything. A missing one has a nil Key.
func (l Layout) Listed(reference model.Item) (s Listing, found bool) {
	if !l.compact {
		for line := range bytes.FieldsFuncSeq(reference.Value, func(r rune) bool { return r == '\n' }) {
			s.Values = append(s.Values, string(line))
		}
		return s, reference.Key != nil
	}
	for heading, line := range sectionLines(reference.Value) {
		if string(heading) != l.heading() {
			continue
		}
		found = true
		if isHeading(line) {
			continue
		}
		line, second := bytes.CutSuffix(line, []byte{secondMark})
		value := string(tablekey.AppendLong(make([]byte, 0, 64), line))
		s.Values = append(s.Values, value)
		if second {
			s.Second = append(s.Second, value)
		}
	}
	return s, found
}

// Others returns what a reference has about other indexes.
func (l Layout) Others(reference []byte) []byte {
	if !l.compact {
		return nil
	}
	return withoutSections(reference, func(heading []byte) bool { return string(heading) == l.heading() })
}

// AppendListing adds the index to the result of Others.
func (l Layout) AppendListing(others []byte, s Listing) []byte {
	out := slices.Grow(others, 64)
	if l.compact {
		out = append(newLine(out), l.heading()...)
	}
	for _, value := range s.Values {
		out = l.appendFields(newLine(out), []byte(value))
		if s.IsSecond(value) {
			out = append(out, secondMark)
		}
	}
	return out
}

// WithoutDropped returns a compact reference without the generations that are not in use.
func (c Catalog) WithoutDropped(reference []byte) []byte {
	return withoutSections(reference, func(heading []byte) bool {
		name, generation, _ := cutGeneration(heading)
		return !c.Indexes[name].Uses(generation)
	})
}

func (l Layout) heading() string { return l.Prefix[l.tableBytes : len(l.Prefix)-1] }

// isHeading tells a heading from an index value, each field of which ends in a space.
func isHeading(line []byte) bool { return bytes.IndexByte(line, ' ') < 0 }

// sectionLines yields all lines of a compact reference, each with the heading of its section.
func sectionLines(reference []byte) iter.Seq2[[]byte, []byte] {
	return func(yield func(heading, line []byte) bool) {
		var heading, line []byte
		for rest := reference; len(rest) > 0; {
			line, rest, _ = bytes.Cut(rest, []byte("\n"))
			if isHeading(line) {
				heading = line
			}
			if !yield(heading, line) {
				return
			}
		}
	}
}

func withoutSections(reference []byte, selected func(heading []byte) bool) []byte {
	out := make([]byte, 0, len(reference))
	omit := true
	for heading, line := range sectionLines(reference) {
		if isHeading(line) {
			omit = selected(heading)
		}
		if !omit {
			out = append(newLine(out), line...)
		}
	}
	return out
}

func newLine(out []byte) []byte {
	if len(out) == 0 {
		return out
	}
	return append(out, '\n')
}
