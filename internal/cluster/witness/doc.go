// Package witness connects a node to its archive, which shows whether a cluster has existed and is still alive
// (docs/internals/adr/0019). Package joining implements [Node], and package archiver implements [Archive].
package witness
