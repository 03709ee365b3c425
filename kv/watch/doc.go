// Package watch tells who watches a store of its changes.
//
// A Hub belongs to a state machine, which publishes to it what it has changed. A Watcher is a
// cursor: the first revision that it has not delivered. What is new it reads from a window of
// recent changes that all watchers of the hub share, what is older from the machine's History. So a
// slow reader costs its cursor, and one that nothing concerns costs no work at all: an index of
// intervals finds those whom a change concerns, and each of them is told once.
//
// The machine calls Changes and Publish on the goroutine that applies entries. Everything else may
// be called from any goroutine, a Watcher's methods from one at a time. Package kv puts the two
// together; see kv.Store.Watch.
package watch
