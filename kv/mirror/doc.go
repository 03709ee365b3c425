// Package mirror keeps a local copy of a range of keys, and updates it as the store changes.
//
//	routes := mirror.New(ctx, db, mirror.Options{Prefix: []byte("routes/")})
//	defer routes.Close()
//	value, err := routes.Get(ctx, "routes/orders") // from memory
//
// db is an embedded store, a remote client or a coord.Session. For typed rows, use the Mirror
// method of a table (package kv/table).
//
// A [Mirror] loads the range and then watches it. It loads the range again if the store has
// compacted the history that the watch needs. Readers see an immutable [Snapshot]. Each snapshot
// holds exactly the keys and values that the range had at a single revision of the store. A
// transaction is therefore visible completely or not at all.
//
// A mirror lags behind the store. [Mirror.Wait] waits until the mirror reaches a given revision,
// such as the revision that your Put returned. [Mirror.Sync] waits until the mirror reaches the
// store's newest revision. While the store is unreachable, reads use the last snapshot, and
// [Mirror.Stale] reports whether that snapshot may be too old.
//
// The whole range is held in memory. No reader can change what another gets: a key or value with maps,
// slices or pointers is decoded again for each read.
package mirror
