package schema

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/table/rowcodec"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/internal/table/tablekey"
)

// Declaration is the part of a table that is fixed when it is declared.
type Declaration struct {
	Name  string
	Keys  *tablekey.Shape
	Codec Codec
	// CodecName is the codec's name in the catalog.
	CodecName string
	// UserCodec is the program's own table.Codec, or nil.
	UserCodec any
	// CodecKeepsBytes is set if the codec passes stored bytes to the program's methods, which may keep them.
	CodecKeepsBytes bool

	// NewValue returns a pointer to a zero V.
	NewValue func() any
	// Recycle clears a decoded value for the next row, or returns a new one if its argument is no pointer to a V.
	// REQUIRES: Codec.KeepsNoAddress.
	Recycle func(value any) any
	// ParseKey returns the K of an encoded key.
	ParseKey func(rowKey []byte) (any, error)
	// ParseKeyInto is ParseKey for a pointer to a K. It reuses its first argument if that is one.
	ParseKeyInto func(pointer any, rowKey []byte) (any, error)
	// Localize applies table.Options.Location to a value, which may be nil, and returns it. Index functions must not
	// see the result, or programs in different zones would disagree on a row's entries.
	Localize func(value any) any
	Errors   ErrorTypes
	// BuildID identifies the program's executable.
	BuildID func() string

	// SkipFullComparison is that of table.Options.
	SkipFullComparison bool
}

// Table is a table as the program declares it. It is safe for concurrent use. Init sets its exported fields, which
// then don't change.
type Table struct {
	Declaration
	// These are the prefixes of rows, of the markers of rows that own their lease, and of deadlines.
	Rows, TTLs, Deadlines string
	CatalogKey            []byte
	// Encoding returns the declared encoding.
	Encoding func() tablecatalog.Encoding

	kinds   func() []rowcodec.FieldKind
	version func() version
	// fields has kinds by their stored paths.
	fields func() rowcodec.Recorded

	stores PerStore[Store]
	// since is the time at which a PerStore first had a state for current reads, or nil.
	since atomic.Pointer[time.Time]
	// parsed and parsedStale save parsing the same catalog on every write and query.
	parsed, parsedStale atomic.Pointer[parsedCatalog]

	mu sync.RWMutex
	// These are only appended to.
	indexes    []*Index
	retired    []retirement
	migrations []Migration
}

// Init makes a zero Table that of a valid declaration.
func (t *Table) Init(d Declaration) {
	t.Declaration = d
	t.Rows = d.Name + "/row/"
	t.TTLs = d.Name + "/ttl/"
	t.Deadlines = d.Name + "/due/"
	t.CatalogKey = []byte(d.Name + "/catalog")
	t.Encoding = sync.OnceValue(func() tablecatalog.Encoding {
		return tablecatalog.Encoding{Codec: t.CodecName, Key: t.Keys.Classes(), Value: t.Codec.Class()}
	})
	t.kinds = sync.OnceValue(t.Codec.Kinds)
	t.version = sync.OnceValue(func() version { return versionOf(t.Keys, t.Codec) })
	t.fields = sync.OnceValue(func() rowcodec.Recorded { return withKinds(t.Codec.Records(), t.kinds()) })
	t.stores.Init(t)
}
