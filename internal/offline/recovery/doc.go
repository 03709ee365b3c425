// Package recovery turns the stopped survivors of a cluster that has lost its quorum into a new cluster of
// one node (docs/internals/adr/0012). It implements kv.Recover.
//
// [Run] reads all survivors (survey.go), decides where each group continues
// (choice.go), and then changes the directory in these steps:
//
//  1. Replicas that need other survivors' data are built in recovering/.
//  2. The node file is marked, so that the directory no longer opens.
//  3. The journal is replayed, the new replicas are moved into place, and each log gets the first
//     entries of the timeline.
//  4. The node file of the new timeline is written.
//
// A run after a crash ignores the entries of step 3, and treats the replicas of step 1 as more
// survivors.
package recovery
