// Package atomic takes the place of sync/atomic in a build of package interleave: what others may
// see is preceded by a point where they may go first.
package atomic
