// Package memlimit finds out how much memory the process may use, and how much live data its Go heap can
// then hold ([Limits]). The process has one [Budget], which counts the data of its stores and the [Claim] of everything
// else that takes a share of the limit. A [Pool] divides one share among the caches of many groups. The package never
// changes the settings of the garbage collector.
package memlimit
