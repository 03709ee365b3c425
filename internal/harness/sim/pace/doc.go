// Package pace is a clock for nodes that run in a test with goroutines of their own. It runs fast
// while a leader is to be found, or missed, and like any other afterwards. With an election timeout
// of a minute a leader is there soon, and stays, however long a busy machine stops its node.
package pace
