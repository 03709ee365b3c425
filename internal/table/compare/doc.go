// Package compare detects an index function that has changed without a new version. Each build of a program compares
// the values that an index lists for each row with those that it computes.
//
// [Table.Check] is for a query or a write, which waits for the first rows and leaves the others to the background.
// [Table.CheckBuilt] and [Table.CheckUnfinished] are for Prepare. A comparison writes nothing but its own position,
// which never passes a row that differs.
package compare
