// Package units parses the sizes, durations and times in all flags, arguments and settings, so that a
// value that one command accepts or prints works in the others.
//
// An error says what was expected. The caller adds the value and where it was found.
package units
