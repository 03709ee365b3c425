// Package backup implements the commands that back up, restore, import, undo and recover, and the ledger commands,
// which read a stopped node's directory.
package backup
