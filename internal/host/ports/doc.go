// Package ports binds the ports of a host's frontends, and runs their servers.
//
// A [Set] is filled while the host is created, and is fixed afterwards. All ports are bound before any server starts,
// so that each server knows every address. Servers stop in reverse order, because a later one may depend on an earlier
// one.
package ports
