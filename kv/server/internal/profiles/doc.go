// Package profiles serves Go's profiles with the routes and parameters of net/http/pprof. A library
// can't import that package: importing it publishes the profiles on http.DefaultServeMux.
package profiles
