// Package survey declares the steps of the workload "survey", for the suite and the systems that it measures.
package survey
