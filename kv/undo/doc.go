// Package undo reverts mistakes in a running store. [Deletes] lists the large deletes, and [Prefix] takes back one of
// them, and nothing else:
//
//	found, err := undo.Deletes(ctx, store, undo.DeletesOptions{})
//	last := found.Deletes[len(found.Deletes)-1]
//	result, err := undo.Prefix(ctx, store, undo.Options{Delete: last.ID})
//
// Prefix can also return the keys under a prefix, or the rows of a table, to a past revision or time. It then deletes
// or overwrites no key unless Options.Overwrite is set. If keys were written since, it fails with [ErrOverwrite]; set
// Options.OnlyMissing to keep those. If keys went in more than one delete, it fails with [ErrSeveralDeletes].
//
// The past state comes from the store's history, from a backup archive, or from the part of the
// store's Raft log that has not been trimmed. An archive or a log is replayed in a temporary
// directory below os.TempDir, which needs space for the whole store. Prefix restores the keys with
// ordinary transactions. The restored keys therefore get new revisions, and watchers see the
// changes. Access rights and quotas apply as usual. Streams, users and keys outside the prefix are
// not touched, except for the catalog, index entries, deadlines and migration records of a table whose rows change.
package undo
