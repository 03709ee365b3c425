// Package fault creates errors that match each other in errors.Is across packages. A caller can
// then handle a failure in the same way for an embedded store and for a remote client.
//
// It also examines the errors and panic values of the user's code, whose methods may panic; see Contain.
package fault
