// Package spool keeps downloaded files on disk between the passes of one operation. A [Spool] is only a cache: it
// reports no errors, nothing in it is durable, and the caller verifies what it returns.
package spool
