// Package adminport serves LedgerKV's admin pages, and adds a program's own metrics to /metrics.
//
// Frontend replaces the admin port of package kv/server, and Metrics formats the additional metrics
// for Prometheus. With accounts, only the health checks answer without one.
package adminport
