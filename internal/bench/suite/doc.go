// Package suite defines the workloads and runs them. Main implements a whole benchmark command,
// given the systems that it may measure.
//
// A run consists of rounds. In each round, every workload is measured on every system in every
// shape. The systems take turns, so that changes in the machine's speed affect them all. Each such
// combination, called a cell, is measured in its own process: Main re-executes the program, and
// serveCell does the work in the child. So one system's heap, goroutines and settings don't affect
// another's, and its memory and CPU time are measured separately.
package suite
