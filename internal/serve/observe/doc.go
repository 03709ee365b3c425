// Package observe follows requests for the slow log, traces and the audit log (docs/operations/logging.md).
//
// A host has one [Observer]. Each request has a [Call], which notes when its phases begin and what
// it has changed. Package service begins and ends the calls of all ports, and package kv those of
// the embedding program. A store that serves a port's write finds the port's call with [From].
//
// A call that is fast, not traced and not audited allocates nothing and reads no clock.
package observe
