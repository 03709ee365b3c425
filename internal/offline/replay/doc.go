// Package replay rebuilds a store's state outside of any node, from a snapshot and the log after it.
// They come from an archive or from a running node. The state is kept in Pebble in a temporary
// directory, so the keys need not fit in memory.
package replay
