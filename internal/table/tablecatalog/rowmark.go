package tablecatalog

import (
	"bytes"
	"crypto/sha256"
	"reflect"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/table/rowcodec"
)

// RowMark records how a row differs from the rule that it has had the migrations whose passes have passed it.
type RowMark struct {
	// Owes and Has name the migrations that the row lacks or has had, wherever their passes are.
	Owes []string `msgpack:"owes,omitempty"`
	Has  []string `msgpack:"has,omitempty"`
	// Lacks has the paths that the row's creator lacked, for those of Owes that it may have dropped instead. Such a
	// migration applies if it fills one of them. If it changes only other fields, it is skipped, or fails if Strict.
	Lacks  map[string][]string `msgpack:"lacks,omitempty"`
	Strict bool                `msgpack:"strict,omitempty"`
	// Updates has the writes of old programs after which fields have to be derived again.
	Updates []Update `msgpack:"updates,omitempty"`
	// Digest identifies the value to which Owes and Updates apply. A restore replaces a row and may leave its mark,
	// and the new value must not be migrated twice.
	Digest []byte `msgpack:"digest,omitempty"`
}

// Update records that programs which lack some migrations have replaced a row.
type Update struct {
	// Earlier is the value that the first of them has replaced.
	Earlier []byte `msgpack:"earlier"`
	// Lacks has the paths that all of them lack.
	Lacks []string `msgpack:"lacks"`
	// Migrations names those that all of them lack, and Due those of them that no reader has run again yet.
	Migrations []string `msgpack:"migrations"`
	Due        []string `msgpack:"due"`
}

var rowMarkCodec = rowcodec.Msgpack(reflect.TypeFor[RowMark]())

// ParseRowMark decodes the mark of the row with this value. It leaves out what was recorded about another value.
func ParseRowMark(data, value []byte) (mark RowMark, _ error) {
	if _, err := rowMarkCodec.Unmarshal(data, &mark); err != nil {
		return RowMark{}, err
	}
	if mark.IsLate() && !bytes.Equal(mark.Digest, digestOfRow(value)) {
		return RowMark{Has: mark.Has}, nil
	}
	return mark, nil
}

// Marshal encodes the mark of the row with this value.
func (m RowMark) Marshal(value []byte) ([]byte, error) {
	m.Digest = nil
	if m.IsLate() {
		m.Digest = digestOfRow(value)
	}
	return rowMarkCodec.Marshal(&m)
}

// IsLate reports whether the mark has work for a reader.
func (m RowMark) IsLate() bool { return len(m.Owes)+len(m.Updates) > 0 }

// IsEmpty reports whether the row needs no mark.
func (m RowMark) IsEmpty() bool { return !m.IsLate() && len(m.Has) == 0 }

func (m RowMark) hasHad(name string, passed bool) bool {
	return !slices.Contains(m.Owes, name) && (passed || slices.Contains(m.Has, name))
}

// Updated returns the mark after a program has replaced the earlier value. That program lacks the migrations oldFor,
// and the paths lacks.
func (m RowMark) Updated(oldFor, lacks []string, earlier []byte) RowMark {
	// An update keeps what a migration has added, so a migrated row must not owe it again.
	m.Owes = within(m.Owes, oldFor)
	due := without(oldFor, m.Owes)
	updates := m.Updates
	m.Updates = nil
	for _, u := range updates { // The program has now chosen the values of the fields that it has.
		u.Lacks = within(u.Lacks, lacks)
		u.Migrations = within(u.Migrations, oldFor)
		u.Due = within(u.Due, oldFor)
		if len(u.Lacks) > 0 && len(u.Due) > 0 {
			m.Updates = append(m.Updates, u)
			due = without(due, u.Due)
		}
	}
	if len(lacks) > 0 && len(due) > 0 {
		m.Updates = append(m.Updates, Update{Earlier: earlier, Lacks: lacks, Migrations: due, Due: due})
	}
	return m
}

func within(names, set []string) []string { return without(names, without(names, set)) }

func without(names, set []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(set, name) })
}

func digestOfRow(value []byte) []byte {
	sum := sha256.Sum256(value)
	return sum[:16]
}
