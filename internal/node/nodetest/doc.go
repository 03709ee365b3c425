// Package nodetest has what the tests of several packages below internal/node share: clocks that a test moves, a
// transport to peers that are not there, and the options of a node whose loops a test turns by hand.
//
// It imports no part of a node but config, so the internal tests of every other part can use it.
package nodetest
