// Package sync takes the place of the standard library's in a build of package interleave: whoever
// takes a lock lets others go first, and a pool gives back what was put into it last.
package sync
