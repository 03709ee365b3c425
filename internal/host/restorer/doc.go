// Package restorer starts a new timeline of a cluster from what is left of the old one. It is the part of a restore
// or a recovery that knows about archives and stores; package controller writes the directory.
//
// [FromArchive] restores an archive to a time or a revision, and [Automatic] does so when an empty cluster starts.
// [Recover] continues from the directories of surviving nodes. A [Loader] restores single groups on a running cluster.
// In each case a store's timeline begins with [RaiseRevision], so that no client sees a revision twice.
//
// Package kv has the public types, and validates the options. The tests need whole hosts, and most are there too.
package restorer
