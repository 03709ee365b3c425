// Package kvcode declares the numbers that the packages kv/model and kv/access use but don't export. They are stored
// or sent to nodes, so they never change.
//
// The constants are untyped, because those packages declare the types and import this one. Other packages use the
// typed constants of package kvop.
package kvcode
