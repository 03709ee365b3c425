// Package restore builds a new data directory from backed-up replicas (docs/internals/adr/0012). It implements
// node.Restore.
package restore
