// Package listen opens TCP ports at configured addresses, which may be host names. It refuses
// a port that anyone on the network could use, explains where it listens, and finds an address to dial in
// place of a wildcard.
package listen
