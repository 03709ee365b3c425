// Package identity says which cluster a data directory belongs to (docs/internals/adr/0015). It has the cluster's
// ID and ancestors, the part of the handshake that carries them, and the file that stores them. It also
// leads to the passes by which a node recognizes the cluster's members without TLS.
package identity
