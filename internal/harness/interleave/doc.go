// Package interleave runs steps of concurrent code in every order that matters, so that a bug that
// needs a certain interleaving of goroutines is found every time, not once in a million runs.
//
//	func TestEveryOrder(t *testing.T) {
//		interleave.Test(t, interleave.Case{
//			Name: "a view is opened while history goes", Switches: 2, Try: viewWhileHistoryGoes,
//		})
//	}
//
//	func viewWhileHistoryGoes(t *testing.T, together func(...func())) {
//		e := New()
//		together(func() { read(t, e) }, func() { compact(t, e) })
//	}
//
// Test runs the calling test again in a binary in which all of this module's non-test code has a
// scheduling point before every operation on a lock or an atomic. Each goroutine stops there, and
// one at a time continues. See Overlay for how that is built; nothing is written to the tree, and
// no other binary has such points. Because it runs the compiler, the test belongs in a file with the
// build tag "long".
//
// The code between two such operations runs atomically. Unsynchronized access to a field is left to
// the race detector.
package interleave
