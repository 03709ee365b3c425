// Package standby keeps the offsets that consumers commit at a slave while its master is down. A slave can't write to
// the store then, so [Offsets] holds them in a file, and moves them to the store once there is a master again.
//
// [Log] and [Store] let a slave serve after it has restarted without its master.
package standby
