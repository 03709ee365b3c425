// Package interleave runs steps of concurrent code in every order that matters, so that a bug which
// takes two goroutines at the wrong moments is found each time, and not once in a million.
//
//	func TestEveryOrder(t *testing.T) {
//		interleave.Test(t, interleave.Case{Name: "a view is opened while history goes", Switches: 2, Try: viewWhileHistoryGoes})
//	}
//
//	func viewWhileHistoryGoes(t *testing.T, together func(...func())) {
//		e := New()
//		together(func() { read(t, e) }, func() { compact(t, e) })
//	}
//
// Test runs the test that calls it again in a binary in which all of this module's code but tests
// has package points before every operation on locks and atomics: each goroutine stops there, and
// one at a time goes on. See Overlay for how that is built; nothing is written to the tree, and no
// other binary has points.
//
// What lies between two such operations happens at once. A field that is used without either is for
// the race detector to find.
package interleave
