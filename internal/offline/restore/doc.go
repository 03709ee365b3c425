// Package restore builds a new data directory from backed-up replicas (docs/adr/0012). It implements
// node.Restore.
package restore
