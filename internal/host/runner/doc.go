// Package runner opens a host's node, replaces it when the host starts over, and closes it. A [Runner] decides the
// order of the steps; the other packages below internal/host carry them out.
//
// One lock, opening, is held throughout each of the three. So at most one node is open at a time, and a shutdown sees
// either all or nothing of a replacement. The shutdown interrupts the other two before it waits for that lock.
package runner
