// Package delay adds network delay between the nodes of a benchmark. A node listens on a hidden
// loopback address, and a [Relay] listens on the address that its peers know. Every system is delayed
// by the same relay, so all pay the same for it. Bandwidth is not limited, and connecting is not delayed.
// [Isolate] uses the relays to cut a node off.
package delay
