// Package listen opens TCP ports at configured addresses, which may be host names. It explains
// where it listens, for the caller to log.
package listen
