// Package consumerkeys reads the keys that describe consumers (docs/format/keys.md), for package stream
// and for the host, which may not import it.
package consumerkeys
