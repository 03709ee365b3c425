// Package kvop interprets the requests that callers build with the packages kv/model and kv/access. It names the
// targets and operators of comparisons and the kinds of read levels and access records, evaluates comparisons, and
// checks options.
//
// It has only constants and pure functions, which replicas also use to apply entries. The constants give the numbers
// of package kvcode their types.
package kvop
