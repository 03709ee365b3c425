// Package processtest makes a process without a node, for the tests of a single part.
package processtest
