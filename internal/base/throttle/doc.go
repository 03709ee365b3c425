// Package throttle shares a storage among the tasks of one node. A [Gate] bounds their requests, and makes them back
// off together when some are refused.
//
// A storage's interface has only a context to spare. So a storage that repeats requests itself, or makes many for one
// call, reports on them through that context, with [Refused] and [Progress]. Both are optional.
package throttle
