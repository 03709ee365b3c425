// Package paging reads ranges that are too large for one answer, and holds their revision for slow readers.
package paging
