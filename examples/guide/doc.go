// Package guide holds the code of docs/embedding.md as tests and examples, so that it is compiled and
// run.
package guide
