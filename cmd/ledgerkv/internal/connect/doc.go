// Package connect opens a client from a command's [Flags], and adds advice and an exit status to the client's
// errors.
package connect
