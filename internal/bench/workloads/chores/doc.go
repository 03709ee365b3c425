// Package chores names the large operations of the workload "chores", for the suite and the systems that it measures.
package chores
