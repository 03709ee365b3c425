// Package limits measures the machine's own limits: flushes, writes, a round trip over loopback,
// and the bare storage engines. A store can't be faster than these, so its figures are shown as a
// fraction of them. Package suite calls it once in each round of a run.
package limits
