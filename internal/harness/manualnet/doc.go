// Package manualnet is the simulator's network. A [Network] connects nodes without goroutines, and delivers one frame
// at a time, in an order that a seed determines.
package manualnet
