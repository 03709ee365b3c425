// Package streamindex finds a stream's messages in the log. It has no state, goroutine or clock.
//
// A Row locates one message. The state machine keeps a stream's newest rows, and older rows are in
// blocks, which are themselves part of log entries. A stream's blocks form a binomial forest: a block
// links to the roots of the older trees that it absorbs. The machine keeps only the remaining roots
// (Tree), so the state and the cost of a search are logarithmic in the number of blocks.
//
// The root of a tree is its newest block. A search for a retained message therefore never reads
// anything older than that message, and the log can be trimmed up to it.
//
// Messages and blocks are located by position and verified by their own checksum. Reading one costs
// only its own bytes, whatever else its entry holds.
//
// No method modifies its receiver's slices, so a copy of a Tree or Stream is a consistent view.
package streamindex
