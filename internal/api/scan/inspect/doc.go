// Package inspect answers an operator's questions about a running store: which prefixes are large
// (Usage), which keys and clients are busiest (Activity), who holds a lock (ListLocks, Holders), and
// which revision is how old (Ages).
//
// Its tables are bounded, local to a node and kept in memory only. Nothing but these answers depends
// on them. It checks no rights; package service does.
package inspect
