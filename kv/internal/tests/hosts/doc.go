// Package hosts tests a kv.Host's life: its options, its groups and members, its health checks, repairs and reloads. It
// has tests only.
package hosts
