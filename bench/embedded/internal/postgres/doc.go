// Package postgres runs the workload "bank" on a PostgreSQL primary with two standbys. System starts the servers from
// the programs of Debian's package, and needs Linux.
package postgres
