// Package apply turns a log's records into a state machine's entries. A running replica, a salvage and the
// replay of a backup all use it, so that they reach the same state.
package apply
