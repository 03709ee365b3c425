// Package model has the data types of the key-value store: items and revisions, comparisons,
// operations and transactions, read options and results, limits and errors, and the status of
// nodes.
//
//	model.If(model.ModRevision(key).Equals(7)).
//		Then(model.Put(key, value)).
//		Else(model.Get(key))
//
// Packages kv (the embedded store) and client (the remote one) alias the common types, so most
// programs need not import this package. Package model has no third-party dependencies.
//
// Constructors such as Put don't copy their slice arguments. Don't modify those slices until the
// call that executes the operation has returned. Slices in results belong to the caller.
package model
