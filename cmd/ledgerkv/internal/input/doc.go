// Package input reads the values that a command stores, from its arguments or standard input.
package input
