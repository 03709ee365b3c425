//go:build !unix

package pebble

// allocate returns n zero values.
func allocate[T, Owner any](_ *Owner, n int) (_ []T, release func()) { return make([]T, n), func() {} }
