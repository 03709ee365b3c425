// Package datadir works on the directory of a broker that is not running. It names the directory's
// node, checks that starting on it hides no messages ([Check]), and turns a slave's directory into
// a master's ([Promote]). Its tests need running brokers, so they are in package server.
package datadir
