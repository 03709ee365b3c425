// Package watch delivers a state machine's changes to watchers. Most programs use it only through
// kv.Store.Watch.
//
// A state machine publishes its changes to a [Hub]. A [Watcher] remembers the first revision that
// it has not delivered yet. The watcher reads recent changes from a buffer that all watchers of the
// hub share, and older changes from the machine's [History]. A slow watcher therefore holds no
// buffer of its own. The hub uses an interval index to find the watchers that a change affects, and
// notifies each of them once.
//
// The machine calls Hub.Collect, the methods of [Changes] and Hub.Publish on the goroutine that
// applies entries. Everything else is safe for concurrent use, except that only one goroutine at a
// time may use a Watcher.
package watch
