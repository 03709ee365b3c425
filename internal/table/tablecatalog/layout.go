package tablecatalog

import (
	"bytes"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/table/tablekey"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	entriesDir = "value/"
	// secondMark ends the key of a second entry, and its line in a reference.
	secondMark = '+'
)

// Layout has the keys of one generation of an index. This file and reference.go hold what differs between the formats.
//
// Readers work with long keys: Entries, an index value and a row key. Format 1 stores those. For a compact index,
// Stored converts a range of them, and Long what was read. So a cursor means the same in both.
type Layout struct {
	// Prefix is that of the generation's own keys.
	Prefix string
	// entries is Prefix and entriesDir.
	entries string
	// tableBytes is the length of the part of Prefix that all indexes of the table share.
	tableBytes int
	// fields counts the fields of an index value.
	fields int
	// byValue is set if an entry maps an index value to a row key.
	compact, byValue, shared bool
}

// LayoutOf returns the layout of an index with a record.
func LayoutOf(table, index string, x Index) Layout {
	entries := table + "/index/" + index + "/" + strconv.FormatUint(x.Generation, 10) + "/" + entriesDir
	return Layout{
		Prefix:     entries[:len(entries)-len(entriesDir)],
		entries:    entries,
		tableBytes: len(table) + len("/index/"),
		fields:     1 + strings.Count(x.Type, ","),
		compact:    x.Compact,
		byValue:    x.Compact && x.Unique,
		shared:     x.Shared,
	}
}

// Entries is the prefix of the entries.
func (l Layout) Entries() string { return l.entries }

// Marks is the prefix of the keys that mark pending rows.
func (l Layout) Marks() string { return l.Prefix + "new/" }

// Progress holds the position of a build.
func (l Layout) Progress() []byte { return []byte(l.Prefix + "scan") }

// Compared lists the builds of programs that have compared the index with the rows.
func (l Layout) Compared() []byte { return []byte(l.Prefix + "compared") }

// Guard makes the writers conflict that enforce an unbuilt unique index. Each write puts it while the index is Invalid.
func (l Layout) Guard() []byte { return []byte(l.Prefix + "guard") }

// ByValue reports whether the first entry of each value has the key ValuePrefix.
func (l Layout) ByValue() bool { return l.byValue }

// OneKeyPerValue reports whether a value has no entry if the key ValuePrefix is missing.
func (l Layout) OneKeyPerValue() bool { return l.byValue && !l.shared }

// ValuePrefix returns the prefix of the stored entries of a value.
func (l Layout) ValuePrefix(value string) []byte {
	return l.AppendValuePrefix(make([]byte, 0, len(l.entries)+len(value)), []byte(value))
}

// AppendValuePrefix appends ValuePrefix.
func (l Layout) AppendValuePrefix(out, value []byte) []byte {
	return l.appendFields(append(out, l.entries...), value)
}

// LongKey returns the long key of an entry.
func (l Layout) LongKey(value string, rowKey []byte) []byte {
	return append(append(l.newKey(len(value)+len(rowKey)), value...), rowKey...)
}

// Entry returns an entry as it is stored.
//
// An expired row keeps its entry until its lease ends, although another row may take its unique value. With ByValue,
// that row gets a second entry under a key of its own. So no row ever writes or deletes the entry of another.
func (l Layout) Entry(value string, rowKey []byte, second bool) (key, data []byte) {
	key = l.appendFields(l.newKey(len(value)+len(rowKey)), []byte(value))
	end := len(key)
	key = l.appendFields(key, rowKey)
	switch {
	case !l.byValue:
		return key, nil
	case second:
		return append(key, secondMark), key[end:]
	}
	return key[:end:end], key[end:]
}

// LongestKey returns the size that the keys of a row with these values must be allowed. It is at least that of
// format 1, to which a restore may change the table.
func (l Layout) LongestKey(values []string, rowKey []byte) int {
	longest := len(l.Prefix) + len(referencesDir) + len(rowKey)
	for _, value := range values {
		longest = max(longest, len(l.Prefix)+len(entriesDir)+len(value)+len(rowKey))
	}
	if longest < kvlimit.MaxKeyBytes/2 { // No short form has twice the size.
		return longest
	}
	longest = max(longest, len(l.ReferenceKey(rowKey)))
	for _, value := range values {
		key, _ := l.Entry(value, rowKey, false)
		longest = max(longest, len(key))
	}
	return longest
}

// newKey returns Entries, with capacity for more bytes.
func (l Layout) newKey(more int) []byte {
	return append(append(make([]byte, 0, len(l.Prefix)+len(entriesDir)+more), l.Prefix...), entriesDir...)
}

func (l Layout) appendFields(out, fields []byte) []byte {
	if l.compact {
		return tablekey.AppendShort(out, fields)
	}
	return append(out, fields...)
}

// Stored returns the range of the stored entries for a range of long keys. If a bound has a row key, the result
// may have more entries of that value.
func (l Layout) Stored(long model.RangeOptions) model.RangeOptions {
	if !l.compact {
		return long
	}
	stored := long
	stored.From = l.storedBound(long.From, false)
	stored.To = l.storedBound(long.To, true)
	stored.KeysOnly = long.KeysOnly && !l.byValue
	return stored
}

func (l Layout) storedBound(long []byte, upper bool) []byte {
	key := l.newKey(len(long))
	fields, ok := bytes.CutPrefix(long, key)
	if !ok {
		return long
	}
	if value, rowKey := tablekey.Split(fields, l.fields); l.byValue && len(rowKey) > 0 {
		fields = value
		if upper {
			fields = model.PrefixEnd(value)
		}
	}
	key = tablekey.AppendShort(key, fields)
	return key[:min(len(key), kvlimit.MaxBoundBytes)]
}

// Split returns the index value and the row key of a stored entry.
func (l Layout) Split(entry model.Item) (value, rowKey []byte) {
	return l.splitLong(l.appendLong(nil, entry))
}

func (l Layout) splitLong(key []byte) (value, rowKey []byte) {
	return tablekey.Split(key[len(l.Prefix)+len(entriesDir):], l.fields)
}

// appendLong appends the long key of a stored entry.
func (l Layout) appendLong(out []byte, entry model.Item) []byte {
	if !l.compact {
		return append(out, entry.Key...)
	}
	start := len(l.Prefix) + len(entriesDir)
	out = append(out, entry.Key[:start]...)
	if !l.byValue {
		return tablekey.AppendLong(out, entry.Key[start:])
	}
	value, _ := tablekey.Split(entry.Key[start:], l.fields)
	return tablekey.AppendLong(tablekey.AppendLong(out, value), entry.Value)
}

// Chunks is a scan. An error is its last element.
type Chunks = iter.Seq2[[]model.Item, error]

// Long converts a scan of Stored(long) into one of long. It modifies the chunks.
func (l Layout) Long(long model.RangeOptions, stored Chunks) Chunks {
	return func(yield func([]model.Item, error) bool) {
		var c Converter
		for entries, err := range stored {
			if err != nil {
				yield(nil, err)
				return
			}
			entries = c.Convert(&l, &long, entries)
			if len(entries) > 0 && !yield(entries, nil) {
				return
			}
		}
		if len(c.Held) > 0 {
			yield(c.Held, nil)
		}
	}
}

// Converter is Long for a caller that has the chunks. Its zero value is ready for one scan.
type Converter struct {
	// Memory, if not nil, is reused for the keys of each chunk.
	Memory *[]byte
	// Held has the entries that follow the last result.
	Held []model.Item
}

// Convert returns the long entries for the next chunk, which it modifies. There may be none.
func (c *Converter) Convert(l *Layout, long *model.RangeOptions, entries []model.Item) []model.Item {
	if !l.compact {
		return entries
	}
	if c.Memory == nil || l.shared { // Held entries outlast their chunk.
		l.lengthen(nil, entries)
	} else {
		*c.Memory = l.lengthen((*c.Memory)[:0], entries)
	}
	entries = slices.DeleteFunc(entries, func(entry model.Item) bool {
		return bytes.Compare(entry.Key, long.From) < 0 || bytes.Compare(entry.Key, long.To) >= 0
	})
	if l.shared && len(entries) > 0 {
		entries, c.Held = l.order(slices.Concat(c.Held, entries), long.Reverse)
	}
	return entries
}

// lengthen gives stored entries their long keys, which it appends to keys.
func (l Layout) lengthen(keys []byte, entries []model.Item) []byte {
	const usualKeyBytes = 80
	keys = slices.Grow(keys, len(entries)*usualKeyBytes)
	for i := range entries {
		start := len(keys)
		keys = l.appendLong(keys, entries[i])
		entries[i].Key = slices.Clip(keys[start:])
	}
	return keys
}

// order sorts long entries, since the first entry of a value is stored before the others whatever its row key.
// It separates those of the last value, of which the next chunk may have more.
func (l Layout) order(entries []model.Item, reverse bool) (complete, last []model.Item) {
	slices.SortFunc(entries, func(a, b model.Item) int { return bytes.Compare(a.Key, b.Key) })
	if reverse {
		slices.Reverse(entries)
	}
	lastValue, _ := l.splitLong(entries[len(entries)-1].Key)
	n := slices.IndexFunc(entries, func(entry model.Item) bool {
		value, _ := l.splitLong(entry.Key)
		return bytes.Equal(value, lastValue)
	})
	return entries[:n:n], entries[n:]
}
