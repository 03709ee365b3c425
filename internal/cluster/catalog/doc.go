// Package catalog is a cluster's replicated record of its nodes and groups (docs/internals/adr/0015).
//
// A [State] changes only by [Command]s, which a [Machine] applies. [State.Plan] says which membership
// changes bring a group closer to the catalog, and [State.Decide] chooses the voters (docs/internals/adr/0018).
// The package has no clock, goroutine or I/O; package controller runs it.
package catalog
