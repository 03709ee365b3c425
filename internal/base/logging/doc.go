// Package logging makes it safe to log. It keeps a slog.Handler from blocking the code that logs, and it keeps secrets
// out of logs and messages.
//
// # Secrets
//
// [Redact] prints a struct without its secrets. [ShortKey] hides most of a key, which may be a secret too. [Brief] and
// [Shorten] bound what a message quotes.
//
// # The queue
//
// A handler blocks if its reader has stopped reading, or if its disk hangs.
// [Queued] returns a logger whose lines wait in a bounded queue. One goroutine passes them to the
// handler in order, and exists only while there are lines. Every component that accepts a user's
// logger and runs loops wraps it: node, its transport, kv, the Pebble engine, kv/server and the
// server process. A logger that one of them passes to another is already wrapped, and is not
// wrapped again.
//
// Values that could change before a line is written are converted to text when it is queued. Errors
// are kept as they are, because handlers inspect them with errors.As, so they must be immutable. An error that
// panics when it is printed becomes text, since it would end the process on the queue's goroutine.
package logging
