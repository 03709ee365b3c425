// Package seedtag names a caller's seeds in the first message of a TLS handshake, so that a node can tell its own
// service from a stranger even if their secrets differ. A tag is not authenticated.
package seedtag
