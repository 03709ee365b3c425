// Package rights evaluates the users, roles and tokens of package kv/access: who a caller is, and
// whether that user has what a request needs. It knows no protocol and never waits. Package service
// decides which access state is recent enough to evaluate.
package rights
