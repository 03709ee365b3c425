// Package undo reverts mistakes in a running store. [Deletes] finds the revision of a large delete.
// [Prefix] returns the keys under a prefix to the state that they had at a past revision or time:
//
//	found, err := undo.Deletes(ctx, store, undo.DeletesOptions{})
//	last := found.Deletes[len(found.Deletes)-1]
//	result, err := undo.Prefix(ctx, store, undo.Options{Prefixes: last.Prefixes(), Revision: last.Revision - 1})
//
// Prefix deletes or overwrites no key unless Options.Overwrite is set. If keys were written since that revision, it
// fails with [ErrOverwrite]. Set Options.OnlyMissing to keep those, and get the deleted ones back.
//
// The past state comes from the store's history, from a backup archive, or from the part of the
// store's Raft log that has not been trimmed. An archive or a log is replayed in a temporary
// directory below os.TempDir, which needs space for the whole store. Prefix restores the keys with
// ordinary transactions. The restored keys therefore get new revisions, and watchers see the
// changes. Access rights and quotas apply as usual. Streams, users and keys outside the prefix are
// not touched, except for the catalog and the migration records of a table whose keys change.
package undo
