// Package roster remembers the nodes that this process has met: their directories, addresses and versions, whether they
// are connected, and why a handshake with them was refused. It also has the nodes that are dialed though they are no
// members, and hints at new addresses. Nothing in it is durable.
//
// A [Roster] has one [Node] for each ID. Package admission fills it during handshakes, and package links reads it to
// choose whom to dial. Any goroutine may use it. It has one lock, which is never held during I/O, and it calls nothing
// but the functions that its methods are given. Those run under the lock, and must not use the Roster.
//
// Under each ID a process accepts one directory for as long as it remembers the ID: the one that a configuration or a
// pin names, or else the first that it meets. So all votes and acknowledgements that count for an ID come from one
// directory (docs/internals/adr/0005). A pin is the directory that the node file records for a peer. The check that
// [Roster.Meet] is given enforces this rule.
package roster
