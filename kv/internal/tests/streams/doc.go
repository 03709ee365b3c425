// Package streams tests streams and logs. It has tests only.
package streams
