package tableview

import (
	"bytes"
	"context"

	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// findKeys is how many keys one call of Find examines.
const findKeys = 4096

// Find returns the name of the first table that it finds in [from, to), or else "". next is where to continue,
// or nil at the end. Each call does a bounded amount of work, so "" does not mean the end.
//
// Find recognizes a table by its catalog, or by its first row if it has none. Any folder may hold a table,
// so Find has to examine the keys of other applications: k/1/row/a may lie between k/1 and k/2. It skips the
// contents of tables, and the keys under a prefix that no table's name can begin with, such as user: or /.
func (r *Reader) Find(ctx context.Context, from, to []byte) (name string, next []byte, err error) {
	// A short page comes first, because after one table the next is usually near.
	for _, limit := range []int{16, findKeys} {
		opts := model.RangeOptions{From: from, To: to, KeysOnly: true, Limit: limit, MaxBytes: pageBytes}
		page, err := r.Range(ctx, opts)
		if err != nil {
			return "", nil, err
		}
		for i, item := range page.Items {
			// Only the last key has to advance from.
			if bytes.Compare(item.Key, from) < 0 || (i+1 < len(page.Items) && isPlain(item.Key)) {
				continue
			}
			if name, from, err = r.examine(ctx, item.Key); name != "" || from == nil || err != nil {
				return name, from, err
			}
		}
		if !page.More {
			return "", nil, nil
		}
	}
	return "", from, nil
}

// isPlain reports whether a key belongs to no table, and says nothing about the keys after it.
func isPlain(key []byte) bool {
	_, section := tablecatalog.SectionOf(key)
	return section == "" && tablecatalog.ForeignPrefix(key) == nil
}

// examine returns the name of the table that is found at a key, if any, and the next key to examine, or nil.
func (r *Reader) examine(ctx context.Context, key []byte) (name string, next []byte, err error) {
	table, section := tablecatalog.SectionOf(key)
	switch section {
	case "":
		if prefix := tablecatalog.ForeignPrefix(key); prefix != nil {
			return "", model.PrefixEnd(prefix), nil
		}
		return "", successor(key), nil
	case "catalog":
		next = successor(key)
	default:
		next = model.PrefixEnd([]byte(table + "/" + section + "/"))
	}
	if section != "catalog" && section != "row" {
		return "", next, nil
	}
	catalog, err := r.get(ctx, []byte(table+"/catalog"))
	if err != nil && !r.denied(err) {
		return "", nil, err
	}
	foundAt := "row"
	if tablecatalog.IsCatalog(catalog) {
		foundAt = "catalog"
	}
	if section != foundAt {
		return "", next, nil
	}
	return table, next, nil
}
