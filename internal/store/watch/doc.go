// Package watch delivers a state machine's changes to watchers. Most programs don't need it, and call
// kv.Store.Watch. It is for authors of state machines that offer watches.
//
// A state machine publishes its changes to a [Hub]. A [Watcher] remembers the first revision that
// it has not delivered yet. The watcher reads recent changes from a buffer that all watchers of the
// hub share. It reads older changes from the state machine's [History]. A slow watcher therefore
// needs no buffer of its own. A watcher of a few keys skips the changes of other keys in the History,
// if the state machine can find its next change directly.
//
// Only the goroutine that applies the state machine's entries may call Hub.Collect, Hub.Publish and
// the methods of [Changes]. Everything else is safe for concurrent use, except that only one
// goroutine at a time may use a Watcher.
package watch
