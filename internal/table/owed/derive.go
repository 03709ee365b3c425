package owed

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/table/rowcodec"
	"github.com/ledgerkv/ledgerkv/internal/table/schema"
	"github.com/ledgerkv/ledgerkv/internal/table/tablecatalog"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// An old program can't update the fields that it lacks, nor run the migrations that derive them. So its update records
// the earlier row in the mark. A reader runs the migrations for both rows, and takes a field from the later result if
// the earlier row agrees with its own. The other fields never change, so no row is migrated twice.

// derivedAgain returns a row with the fields that an old program's update has outdated.
func (t *Table) derivedAgain(
	c tablecatalog.Catalog, u *tablecatalog.Update, chain []Step, item model.Item,
) ([]byte, error) {
	codec, isBuiltin := t.schema.Codec.(*rowcodec.Codec)
	if !isBuiltin || !slices.ContainsFunc(u.Lacks, t.schema.Version().Has) {
		return item.Value, nil
	}
	earlier, err := t.derivation(codec, chain, model.Item{Key: item.Key, Value: u.Earlier}, u.Lacks)
	switch {
	case isNotAboutRow(err):
		return nil, err
	case err != nil: // The earlier row has no result, so its fields are not one.
		return item.Value, nil
	}
	now, err := t.derivation(codec, chain, item, u.Lacks)
	switch {
	case errors.Is(err, schema.ErrDeleteRow): // The row has survived the migration, and must not have it twice.
		return item.Value, nil
	case err != nil:
		return nil, err
	case !codec.Derive(now, earlier, u.Lacks):
		return item.Value, nil
	}
	data, err := t.schema.Encode(item.Key, now.Row)
	if err != nil {
		return nil, err
	}
	return t.schema.KeepUnknown(c, item, data)
}

// derivation runs migrations on a row as a program that lacks some paths would have created it.
func (t *Table) derivation(
	codec *rowcodec.Codec, chain []Step, item model.Item, lacks []string,
) (d rowcodec.Derivation, err error) {
	if d.Row, _, err = t.schema.DecodeValue(item.Key, item.Value); err != nil {
		return d, err
	}
	created, _, err := t.schema.DecodeValue(item.Key, item.Value)
	if err == nil {
		codec.Clear(created, lacks)
		item.Value, err = t.schema.Encode(item.Key, created)
	}
	if err == nil {
		item.Value, err = t.MigratedBy(tablecatalog.Catalog{}, chain, item) // The row has only the fields of V by now.
	}
	if err == nil {
		d.Result, _, err = t.schema.DecodeValue(item.Key, item.Value)
	}
	return d, err
}

// migratedIfFilling is migrated for a row whose creator has lacked some fields; see tablecatalog.RowMark.Lacks.
func (t *Table) migratedIfFilling(c tablecatalog.Catalog, m Step, item model.Item) ([]byte, error) {
	codec, isBuiltin := t.schema.Codec.(*rowcodec.Codec)
	if !isBuiltin || !slices.ContainsFunc(m.lacks, t.schema.Version().Has) {
		return item.Value, nil
	}
	lacks := m.lacks
	m.lacks = nil
	d, err := t.derivation(codec, []Step{m}, item, nil)
	switch {
	case errors.Is(err, schema.ErrDeleteRow):
	case err != nil, codec.Derive(d, rowcodec.Derivation{}, lacks):
		return t.migrated(c, m, item)
	case codec.Equal(d.Row, d.Result):
		return item.Value, nil
	}
	if !m.strict {
		return item.Value, nil
	}
	return nil, t.schema.ErrorOfRow(item.Key, fmt.Errorf("it may or may not need the migration %s: "+
		"its creator has lacked that without declaring BeforeMigration or RetireMigration; replace or delete the row",
		m.Name))
}

// isNotAboutRow reports whether a migration has failed for a reason that the row doesn't decide, such as a timeout.
func isNotAboutRow(err error) bool {
	causes := []error{
		schema.ErrEncodingMismatch, errTooManyMigrating,
		context.Canceled, context.DeadlineExceeded, fault.New(fault.Closed, ""),
	}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}
