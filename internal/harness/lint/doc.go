// Package lint checks the architecture as a test. `go test ./internal/harness/lint` fails on an
// import that docs/architecture.md does not allow, a package linked where it must not be, a file that
// is too long, an exported symbol without a comment, a name in a comment or on a page that no longer
// exists, tests that make Go compile other packages twice, and a few violations of our conventions.
// With -v, it also lists long functions.
//
// Load reads the source tree without compiling it. Each rule is a method of Tree that returns
// Findings. The rules about imports are in layers.go. Only tests use this package.
package lint
