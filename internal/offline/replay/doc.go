// Package replay rebuilds a store's state outside of any node, from a snapshot and the log after it.
// They come from an archive, a running node or a stopped node's directory. The state is kept in Pebble
// in a temporary directory, so the keys need not fit in memory. Only a stopped node that kept its
// state in memory is also replayed there.
package replay
