package tablecatalog

import "github.com/ledgerkv/ledgerkv/kv/model"

// SectionOf returns the name of the table to which a key may belong, and the word that follows it, such as
// "row". Both are empty for other keys.
func SectionOf(key []byte) (table, section string) {
	k := splitKey(key)
	return k.table, k.section
}

// IsCatalog reports whether an item is certainly a catalog, and not another application's key of that name.
func IsCatalog(item model.Item) bool { return recognize(item) != nil }
