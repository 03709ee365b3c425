package tablecatalog

import (
	"context"
	"maps"
	"strconv"
	"strings"
)

// These are records of Catalog.Fields.
const (
	// MigrationsRecord changes whenever a migration begins.
	MigrationsRecord = recordPrefix + "migrations"
	// MarkedRecord is present while rows may have the marks of migrations.
	MarkedRecord = recordPrefix + "marked"
)

// MarksDir follows the prefix of a table's migration records in the key of a row's mark.
const MarksDir = "~/"

// withMigrationRecords adds the records of migrations that only replaced has. The keys that they announce may outlast
// a restore, and writers would no longer look for them. It does not modify its arguments.
func withMigrationRecords(fields, replaced map[string][]string) map[string][]string {
	for _, name := range []string{MigrationsRecord, MarkedRecord} {
		if len(fields[name]) == 0 && len(replaced[name]) > 0 {
			extended := map[string][]string{}
			maps.Copy(extended, fields)
			extended[name] = replaced[name]
			fields = extended
		}
	}
	return fields
}

// HasMigrations reports whether a migration has been announced to the table's writers.
func (c Catalog) HasMigrations() bool { return len(c.Fields[MigrationsRecord]) > 0 }

func (c Catalog) isMarked() bool { return len(c.Fields[MarkedRecord]) > 0 }

// withRecord returns a copy with a record of Fields. An empty value removes it.
func (c Catalog) withRecord(name string, value ...string) Catalog {
	fields := map[string][]string{}
	maps.Copy(fields, c.Fields)
	fields[name] = value
	if len(value) == 0 {
		delete(fields, name)
	}
	c.Fields = fields
	return c
}

// newStamp returns a MigrationsRecord that the table has not had: each earlier one is a revision before its catalog's.
func (t *table) newStamp() string { return strconv.FormatUint(uint64(t.revision), 10) }

// Classify returns the name of the table to which a key may belong, and whether the key is the record of a
// migration. The name is empty for other keys.
func Classify(key []byte) (table string, migration bool) {
	k := splitKey(key)
	return k.table, k.isMigration()
}

// MigrationsOf returns the prefix of a table's migration records if rows is the prefix of all its
// rows, with or without the last slash. Otherwise it returns nil.
func (g *Guard) MigrationsOf(ctx context.Context, rows []byte) ([]byte, error) {
	name, ok := strings.CutSuffix(strings.TrimSuffix(string(rows), "/"), "/row")
	if !ok || CheckTableName(name) != nil {
		return nil, nil
	}
	_, err := g.refresh(ctx, name)
	if t := g.tables[name]; err != nil || t == nil || t.current == nil {
		return nil, err
	}
	return migrationPrefix(name), nil
}
