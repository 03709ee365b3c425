// Mutants puts known bugs back into the source, one at a time, and checks that a test notices
// each of them. A bug that survives shows a gap in the tests, mostly in the simulator.
//
//	go run ./internal/harness/sim/mutants                       all mutants; make mutants does this
//	go run ./internal/harness/sim/mutants -only name,name -v    some, with the output of the failing run
//	go run ./internal/harness/sim/mutants -results file         keep results, and continue after a stop
//	go run ./internal/harness/sim/mutants -o json               print the table as JSON
//	go run ./internal/harness/sim/mutants -list                 list them, and what a user would see
//
// # The lists
//
// The mutants are in the text files beside this program. Each has a name, the law that it breaks
// and where the bug is known from, what a user would see, and some lines of source with their
// replacement:
//
//	mutant vote-granted-twice
//	breaks: law 1: more than one vote a term
//	shows: two leaders in a term, and what one of them acknowledged disappears
//	file: raft/election.go
//	old:
//		free := m.Term > c.term || c.vote == m.From || c.vote == None && c.termLeader == None
//	new:
//		free := true
//	end
//
// Old and new are whole lines, with their tabs. Old must occur exactly once in the file. More
// file, old and new sections may follow before end.
//
// The tests of this package fail when the old lines are not in the source any more. Then adapt
// the mutant to the new code, or remove it if the bug is no longer possible.
//
// # Drivers
//
// A driver is a program or test that looks for broken laws (driver.go). The simulator is the
// driver of every mutant that does not name another one, with the reason why the simulator can't
// see the bug:
//
//	by: flip; bits that flip in files that nobody reads again
//
// A single deterministic test needs no entry in driver.go. Name it with its package:
//
//	by: raft:TestLeaseEndsBeforeAFasterFollowerVotes; the simulator seldom meets the margin
//
// # A trial
//
// The changed files are compiled with go build -overlay. Nothing is written to the source tree,
// and no other build has them.
//
// The simulator first replays the plans in internal/harness/sim/testdata/stories.txt. Then a driver tries
// one range of seeds after the other, until it fails or its CPU time is used up. Only ranges that
// pass on the unchanged source count. A run that takes twenty times the CPU time of the unchanged
// source, and at least 30 s, is stopped and counts as a failure.
//
// Each mutant gets a minute of CPU time. After that the survivors get the rest of -limit. The
// file of -results holds what is known; a result counts until the driver or the mutant changes.
package main
