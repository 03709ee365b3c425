// Package monitor holds the metrics and the health checks of a node. Every host has one Monitor,
// whether or not it opens a port.
//
// Counters records events: the node's through Counters.Hooks, and requests through Counters.Request.
// Recording never blocks or allocates. A Monitor adds the node and its groups, which it inspects
// only when it is asked. The probes of every port, the log, the status and the metric
// ledgerkv_problems all report the results of one table of checks. Package diagnosis turns those
// results, and the state of the node's connections, into the list of problems.
//
// A Meter counts the requests, transactions and jobs of one store. It has memory and series only while the store is
// in use, and only for a limited number of stores and consumers.
//
// The package registers nothing globally, and it must not import package kv.
package monitor
