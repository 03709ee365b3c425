// Package access defines a cluster's access control: users, the roles that grant them rights, the
// tokens and passwords that authenticate them, and quotas.
//
// These records are part of a store's replicated state (kv.Store.Access). They are changed through
// the Raft log, so every replica has the same State at the same log index. The package uses neither
// a clock nor a network. A State is immutable, and State.Apply returns a new State.
//
// A cluster without users allows everything. Adding the first user enables authentication, unless
// the same list of changes includes [DisableAuth].
package access
