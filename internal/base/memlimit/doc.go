// Package memlimit finds out how much memory the process may use, and how much live data its Go heap can
// then hold. It never changes the settings of the garbage collector.
package memlimit
