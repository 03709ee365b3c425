// Package migrate stores the results of a table's migrations. Package owed says what each row needs.
//
// [Table.Run] passes over the rows in key order. Each batch commits its rows together with the pass's position, so a
// row has a migration once, even across crashes. [Table.Convert] first tries a conversion on all rows, because neither
// version of a program can start on a half-converted table.
//
// A reader that finds an unmigrated row settles it: it stores the migrated row and starts over, so that all callers see
// one result of the migration's function. If it may not write, or old programs keep creating rows, it migrates them in
// memory. [Table.Get] does that for one row, and [Table.UnmigratedRows] for a query.
package migrate
