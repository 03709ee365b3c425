package tablecatalog

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/kv/model"
)

// RevertMigrations deletes the migration records that the source lacks, in each table whose rows
// came back. If the source is only a range of keys, that applies to the tables whose catalog it has:
// the records sort between the catalog and the rows.
func (g *Guard) RevertMigrations(ctx context.Context, onlyRange bool) error {
	for _, name := range slices.Sorted(maps.Keys(g.tables)) {
		if t := g.tables[name]; !t.rowsWritten || onlyRange && t.source == nil {
			continue
		}
		var deletes []model.Op
		_, err := g.scan(ctx, migrationPrefix(name), func(item model.Item) {
			if splitKey(item.Key).isMigration() && !g.migrations[string(item.Key)] {
				deletes = append(deletes, model.Delete(item.Key))
			}
		})
		if err == nil && len(deletes) > 0 {
			_, err = g.repeat(ctx, model.Do(deletes...))
		}
		if err != nil && !g.isDenied(err) {
			return fmt.Errorf("reverting the migration records of table %s: %w", name, err)
		}
	}
	return nil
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
