package tablecatalog

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/kv/model"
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

// RevertMigrations deletes the migration records that the source lacks, in each table whose rows
// came back. If the source is only a range of keys, that applies to the tables whose catalog it has:
// the records sort between the catalog and the rows.
//
// A table that still has rows from before the first write keeps its records, because those rows must not
// be migrated twice. RevertMigrations returns the names of such tables.
func (g *Guard) RevertMigrations(ctx context.Context, onlyRange bool) (mixed []string, _ error) {
	for _, name := range slices.Sorted(maps.Keys(g.tables)) {
		if t := g.tables[name]; !t.rowsWritten || (onlyRange && t.source == nil) {
			continue
		}
		var deletes []model.Op
		_, err := g.scan(ctx, migrationPrefix(name), func(item model.Item) {
			if splitKey(item.Key).isMigration() && !g.migrations[string(item.Key)] {
				deletes = append(deletes, model.Delete(item.Key))
			}
		})
		older := false
		if err == nil && len(deletes) > 0 {
			_, err = g.scan(ctx, []byte(name+"/row/"), func(row model.Item) {
				older = older || row.ModRevision < g.began
			})
		}
		if older {
			mixed = append(mixed, name)
		} else if err == nil && len(deletes) > 0 {
			_, err = g.repeat(ctx, model.Do(deletes...))
		}
		if err != nil && !g.isDenied(err) {
			return nil, fmt.Errorf("reverting the migration records of table %s: %w", name, err)
		}
	}
	return mixed, nil
}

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
