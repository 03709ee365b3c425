// Package codec encodes the records of the cluster's identity and catalog (docs/internals/format/cluster.md).
// A record lists its fields once, in a method that both encodes and decodes them.
package codec
