// Package fuzz runs the tree's fuzz targets many times over in one process. Go's own fuzzing looks
// for inputs that reach new code, at 20 to 40 µs for each; where inputs that reach far are there
// already (testdata/fuzz), what remains is to try very many like them, and that costs no more than
// the target itself does. A target takes part by Deep:
//
//	f.Fuzz(fuzz.Deep(func(t *testing.T, b []byte) { … }))
//
// Without the flag -deep that changes nothing: `go test` and `go test -fuzz` see the function as it
// is.
package fuzz
