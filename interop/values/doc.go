// Package values stores popular Go types with the tables' codecs, and compares the results with those of earlier
// releases, whose codecs it compiles from the Git history. It is a separate module, so that the main module does
// not get its dependencies.
package values
