// Package flushes checks whether stores flush a write before they acknowledge it, by tracing their
// system calls.
//
// Verify re-executes this program under strace for each store. In the child, ServeTraced writes to
// the store from one caller, and calls access(2) with marker paths before and after each write.
// Between the two markers, the trace shows the flushes that the write waited for: fsync, fdatasync,
// msync, and writes to files opened with O_SYNC or O_DSYNC. strace prints the path of each, which
// identifies the node. A write counts as flushed if a quorum of nodes began and ended a flush
// between its two markers. That is not a proof, as a flush between the markers might be for other
// data. But it does expose a store that does not flush.
package flushes
