// Package kv is a replicated, versioned key-value store that a program embeds.
//
// A Host runs a node with any stores, logs and ports; see docs/embedding.md. Open starts a Host with
// one store and returns that store.
//
// Attach gives the store of a group that runs on a node of one's own. A Store puts,
// reads, deletes and compacts, and carries out transactions; a View reads one revision. What was
// replaced can be read for ten minutes, or until 128 MiB are written, unless Options, AttachOptions
// or Store.KeepHistory say otherwise.
//
// Store.Backup writes all keys and values to a file, and Restore puts them back.
//
//	store, err := kv.Open(kv.Options{Dir: dir}) // one node, no port
//	rev, err := store.Put(ctx, []byte("topics/orders"), value)
//	item, err := store.Get(ctx, []byte("topics/orders"))
//
// A Factory makes the machines of a node, on either engine: BTree in memory or Pebble on disk.
// Replicas of one group may have different ones.
//
// The types of what is asked and answered are those of package kv/model, aliased here, and the
// errors are those of kv/model and node.
package kv
