// Package guide holds the code of docs/guides/embedding.md as tests and examples, so that it is compiled and
// run.
package guide
