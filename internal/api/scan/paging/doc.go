// Package paging reads ranges and streams that are too large for one answer, and holds the revision of a range for slow
// readers. It also has the sizes of the steps in which a large range is deleted.
package paging
