// Package clusterinfo converts a node's view of its cluster to the types of package kv/model, and encodes the
// settings that the catalog stores for a group.
package clusterinfo
