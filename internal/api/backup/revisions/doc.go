// Package revisions keeps a store's revisions from going back when it is restored.
//
// The cluster that was lost may have been ahead of its backup, so a restored store skips to a
// revision that no earlier cluster can have reached (Floor). The store remembers what it skipped
// (Gaps). A client that has seen a skipped revision has seen changes that no longer exist.
package revisions
