// Package streamread reads a page of a stream from a replica: it takes the stream's index from the
// state machine, and the messages from the log. It has no goroutine and never waits for the group, so
// the simulator calls it too.
package streamread
