// Package data implements the commands for keys, leases, locks, streams and logs.
package data
