// Package conformance checks that *kv.Store, *client.Client and *coord.Session behave alike as a
// model.DB, also inside a user's wrapper. It also checks embedded, remote and continuous backups
// against a restore, and what callers see of a node that is behind. It has tests only.
package conformance
