// Package background runs the work on a table that outlasts the call which begins it, such as a build or a migration.
//
// A [Task] has one [Run] at a time, for which any number of calls can wait. A run ends with its work or its store, and
// a panic in it becomes its error.
package background
