// Package consumerkeys reads the keys that describe consumers (docs/internals/format/keys.md), for package stream
// and for the host, which may not import it.
package consumerkeys
