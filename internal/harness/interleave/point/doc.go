// Package point is where goroutines stop in a build of package interleave.
package point
