package rowcodec

import (
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// choice says what is stored for a scalar that its marshaling methods change. It is an option of the tag "table",
// and applies to all scalars in the field. It never affects decoding, so a tag can be added or removed at any time.
type choice string

const (
	untagged     choice = ""
	storeValue   choice = "store=value"
	storeMethods choice = "store=methods"
)

func hasTableOption(sf reflect.StructField, option string) bool {
	return slices.Contains(strings.Split(sf.Tag.Get("table"), ","), option)
}

// within returns the planner for the content of a field. The innermost tag counts.
func (b *planner) within(sf reflect.StructField) *planner {
	inner := *b
	for _, c := range []choice{storeValue, storeMethods} {
		if hasTableOption(sf, string(c)) {
			inner.choice = c
		}
	}
	return &inner
}

// warning identifies a field by the end of its path, because a recursive type has endless paths.
type warning struct {
	row, scalar reflect.Type
	field       string
}

var warned sync.Map // a set of warnings

// warnOfUntagged logs each untagged float in the row v that its methods would round, once in a process.
// The value may be a secret, and so may a map's key, so neither is logged.
func (p *plan) warnOfUntagged(v reflect.Value) {
	visitScalars(p, v, func(scalar *plan, v reflect.Value, path []string) {
		if len(path) == 0 {
			path = []string{"(the whole value)"}
		}
		w := warning{row: p.typ, scalar: scalar.typ, field: path[len(path)-1]}
		if _, done := warned.Load(w); done || scalar.choice != untagged || !scalar.prefersBare(v) {
			return
		}
		if _, done := warned.LoadOrStore(w, true); !done {
			slog.Warn("a field's marshaling methods round its value, "+
				"but the whole value is stored where possible; "+
				"choose with the tag `table:\"store=value\"` or `table:\"store=methods\"`",
				"type", p.typ.String(), "field", strings.Join(path, "."))
		}
	})
}
