// Package config reads the configuration files of RocketMQ's brokers.
//
// The keys that the broker implements are in keys.go. Those that would change what clients see or who
// has access, and are not implemented, are in fixed.txt: any value that does not describe this broker
// causes a warning, or an error if ignoring it would weaken access control or durability. Keys that
// only tune RocketMQ, or a feature that is missing anyway, are in ignored.txt and cause a warning. A
// key that resembles a known one is an error that suggests the closest match.
package config
