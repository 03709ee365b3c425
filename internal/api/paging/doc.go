// Package paging reads ranges that are too large for one answer.
package paging
