// Package paging reads ranges and streams that are too large for one answer, and holds the revision of a range for slow
// readers.
package paging
