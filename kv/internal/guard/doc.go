// Package guard turns the panics of a user's wrapper of a DB into errors, for packages that call it on goroutines of
// their own. The error wraps fault.ErrWrapperPanicked. That of a write is also uncertain, because the wrapper may have
// passed the write on. The first panic is logged, since some callers ignore errors.
//
// A call stays on its goroutine, whose stack may identify its transaction. So runtime.Goexit is not caught.
package guard
