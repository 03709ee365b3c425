// Package dledger runs DLedger, the Java library, as a peer: three servers in separate processes,
// from the published jars, called over its own protocol. It is available if java, javac and mvn are
// on the PATH.
package dledger
