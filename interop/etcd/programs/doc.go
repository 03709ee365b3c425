// Package programs runs programs that were written for etcd against three ledgerkv processes. It
// has tests alone; README.md says what each needs.
package programs
