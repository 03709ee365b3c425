// Package session has the arguments that the public methods of a store or client have no parameters
// for: the [Write] of an exactly-once session, a lease's [Grant], a renewal's [Place] list and a [Login].
// They travel in the context, which also takes them through a user's wrapper of the store.
//
// It also checks the lease IDs and TTLs of requests, so that a store and its client refuse them with the same errors.
package session
