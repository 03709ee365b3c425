// Package owed works out which migrations a row still needs, and applies them in memory. It writes the records of
// migrations and the marks of rows, but never a row; package migrate does that.
//
// A row owes a migration if the migration's pass has not reached its key. A [Mark] records the exceptions, and is
// written in the same transaction as its row. [State] has the records of the passes at one revision, and [State.Owed]
// returns the work that a row needs. A row is unmigrated while it owes such work, and a [MigratedRow] is its result.
//
// No row has a migration twice, and none is migrated on a guess. So a program that lacks a recorded migration must be
// known to be older or newer than it, or else its puts are refused; see lacking.go.
package owed
