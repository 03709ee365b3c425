//go:build long

package tier

// Long reports whether the build tag "long" is set.
const Long = true
