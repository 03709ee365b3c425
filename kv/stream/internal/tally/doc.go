// Package tally reports the jobs of a worker, a consumer or a periodic job to the metrics of their store.
//
// Reports go through the DB, so they are counted in the same way for an embedded store, a handle and a client. They
// are best effort: a job never waits for one, and one that fails is not repeated.
package tally
