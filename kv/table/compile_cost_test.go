package table_test

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/mirror"
	"github.com/ledgerkv/ledgerkv/kv/table"
)

// A package that mentions a type compiles the methods of all generic types to which its fields lead.
func TestImportersCompileNoBTree(t *testing.T) {
	seen := map[reflect.Type]bool{}
	var visit func(path string, typ reflect.Type)
	visit = func(path string, typ reflect.Type) {
		if seen[typ] {
			return
		}
		seen[typ] = true
		require.NotEqual(t, "github.com/google/btree", typ.PkgPath(), "hide %s behind an interface", path)
		switch typ.Kind() {
		case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map, reflect.Chan:
			visit(path, typ.Elem())
		case reflect.Struct:
			for i := range typ.NumField() {
				visit(path+"."+typ.Field(i).Name, typ.Field(i).Type)
			}
		}
	}
	visit("Store", reflect.TypeFor[kv.Store]())
	visit("Table", reflect.TypeFor[table.Table[string, user]]())
	visit("Mirror", reflect.TypeFor[mirror.Mirror[string, user]]())
}
