// Package observe records requests: in the counters, the slow log, traces and the audit log
// (docs/operations/logging.md).
//
// A host has one [Observer]. Each request has one [Call], which notes when its phases begin and what
// it has changed, and [Call.End] records it. The call belongs to the package at which the request
// enters: service for the ports, and kv for the embedding program. A store that serves a port's write
// adds to the port's call, which it finds with [From].
//
// A call that is fast, not traced and not audited allocates nothing and reads no clock.
package observe
