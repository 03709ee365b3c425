package schema

import (
	"context"
	"fmt"
	"reflect"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// A program may make a Table, or a wrapper of its store, for each request. So the store keeps the work on its tables.
// Declarations that look alike do that work one at a time. They may still differ in what their closures have captured,
// so none of them trusts another's failure, or another function's comparison.

// sharedKey has what declarations must have in common to share an entry of a memo.
type sharedKey struct {
	entry, key, row   reflect.Type
	rows, declaration string
}

// Share returns the entry that a store has for the table as it is declared, and for the caller's details.
func Share[T any](ctx context.Context, db model.DB, t *Table, create func() *T, details ...any) *T {
	place, memo := txscope.Locate(ctx, db, t.Rows)
	if memo == nil {
		memo = &t.StateOf(db).unlocated
	}
	key := sharedKey{reflect.TypeFor[T](), t.Keys.Type, reflect.TypeOf(t.NewValue()), place.Key, t.describe(details)}
	return txscope.Remember(memo, key, create)
}

func (t *Table) describe(details []any) string {
	var text strings.Builder
	t.mu.RLock()
	defer t.mu.RUnlock()
	fmt.Fprintln(&text, details, t.Encoding(), t.retired)
	for _, x := range t.indexes {
		fmt.Fprintln(&text, x.Name, x.Definition, x.Function)
	}
	for _, m := range t.migrations {
		fmt.Fprintln(&text, m.Name, m.Change != nil, m.Convert != nil)
	}
	return text.String()
}
