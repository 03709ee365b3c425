// Package engines opens the state machines of a node's stores, on a B-tree or on Pebble. Its [Factory] is what a host
// uses, and what kv.Factory wraps.
//
// All stores of a node share one Pebble database. It is opened on first use, because only then has the node locked its
// directory. A Factory of any kind, even a zero one, reads checkpoints: a node may change its engine between two runs.
package engines
