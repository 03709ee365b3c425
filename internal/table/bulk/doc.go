// Package bulk writes more rows than one transaction can: [Table.Load] puts them, and [Table.Drop] removes a table.
// [Call] counts the rows of such a series of transactions, also for the deletes of package query.
//
// Each transaction writes its rows together with their index entries, so others may use the table meanwhile. A call
// keeps no position in the store: after a failure, the same call can be made again.
package bulk
