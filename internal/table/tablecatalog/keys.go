package tablecatalog

import (
	"bytes"
	"slices"
)

// tableKey is a key of the store, split as table/section/rest.
type tableKey struct {
	table, section string
	rest           []byte
}

// splitKey returns the zero value for a key that cannot belong to a table.
func splitKey(key []byte) tableKey {
	for end := bytes.IndexByte(key, '/'); end > 0 && end <= MaxNameBytes; {
		part, rest, more := bytes.Cut(key[end+1:], []byte("/"))
		if i := slices.IndexFunc(sections, func(s string) bool { return s == string(part) }); i >= 0 {
			k := tableKey{table: string(key[:end]), section: sections[i], rest: rest}
			if more == k.isCatalog() || CheckTableName(k.table) != nil {
				break
			}
			return k
		}
		if !more {
			break
		}
		end += 1 + len(part)
	}
	return tableKey{}
}

func (k tableKey) isCatalog() bool { return k.section == "catalog" }

// isContent reports whether the key is a row or a part of an index.
func (k tableKey) isContent() bool { return k.section == "row" || k.section == "index" }

func (k tableKey) isMigration() bool {
	return k.section == "migration" && CheckName(string(k.rest)) == nil
}

func (k tableKey) isMark() bool {
	return k.section == "migration" && bytes.HasPrefix(k.rest, []byte(MarksDir))
}

func catalogKey(table string) []byte { return []byte(table + "/catalog") }

func migrationPrefix(table string) []byte { return []byte(table + "/migration/") }

func recordKey(table, migration string) []byte { return append(migrationPrefix(table), migration...) }

func markKey(table string, rowKey []byte) []byte {
	return slices.Concat(migrationPrefix(table), []byte(MarksDir), rowKey)
}
