// Package costs measures the figures of docs/reference/performance.md that compare LedgerKV with nothing: sizes,
// numbers of requests, and the cost of virtual time. It consists of tests, because only a test can use
// testing/synctest. Each prints its figures with -v, and checks that its workload has run.
package costs
