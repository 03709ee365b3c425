// Package clustertest runs clusters of whole nodes for the black-box tests of package node and of its parts. The nodes
// have their goroutines, and use disks and a network in memory. Most tests run them in a synctest bubble.
//
// [Cluster] begins from a list of peers, and [Seeded] from seeds. [Lost] is a stopped cluster to restore or recover.
// [Tally] is their state machine. A helper fails its test instead of returning an error, unless tests expect that
// error, so only the test's goroutine may call it.
//
// The package imports every part of a node, so only external tests can use it. Package nodetest is for the others.
package clustertest
