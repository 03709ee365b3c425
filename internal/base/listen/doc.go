// Package listen opens TCP ports at configured addresses, which may be host names. It explains
// where it listens, for the caller to log, and finds an address to dial in place of a wildcard.
package listen
