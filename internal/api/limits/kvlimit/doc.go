// Package kvlimit has the limits of a store's requests and state, which the store, the client and the
// ports all check. Most are part of the format of log entries, so changing one needs a new format.
// docs/reference/limits.md and the comments of package model state the figures for users.
package kvlimit
