package tablecatalog

import (
	"strings"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// SectionOf returns the name of the table to which a key may belong, and the word that follows it, such as
// "row". Both are empty for other keys.
func SectionOf(key []byte) (table, section string) {
	k := splitKey(key)
	return k.table, k.section
}

// ForeignPrefix returns the shortest prefix of a key that has a byte or an empty name which no table's name can have.
// So no key with that prefix belongs to a table. It returns nil if there is none.
// REQUIRES: SectionOf finds no table for the key.
func ForeignPrefix(key []byte) []byte {
	for i, c := range key {
		emptyName := c == '/' && (i == 0 || key[i-1] == '/')
		if emptyName || strings.IndexByte(nameBytes+"/", c) < 0 {
			return key[:i+1]
		}
	}
	return nil
}

// IsCatalog reports whether an item is certainly a catalog, and not another application's key of that name.
func IsCatalog(item model.Item) bool { return recognize(item) != nil }
