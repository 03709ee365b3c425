// Package indexed has the rows and the operations with which embedded databases are compared on a table with
// indexes.
package indexed
