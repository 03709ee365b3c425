//go:build !unix

package fs

import "math"

// MaxFiles returns how many files this process may have open at a time, connections included.
func MaxFiles() int { return math.MaxInt32 }
