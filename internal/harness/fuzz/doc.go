// Package fuzz runs the tree's fuzz targets on many mutations in one process. Go's own fuzzing
// searches for inputs that reach new code, which makes each execution slow. Once testdata/fuzz has
// inputs with good coverage, it remains to try very many similar ones, which costs no more than the
// target itself. A target opts in with Deep:
//
//	f.Fuzz(fuzz.Deep(func(t *testing.T, b []byte) { … }))
//
// Without the flag -deep that changes nothing: `go test` and `go test -fuzz` see the function as it
// is.
package fuzz
