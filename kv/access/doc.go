// Package access defines the records of a cluster's access control: users, roles, tokens, passwords
// and quotas. Roles grant rights to users. Tokens and passwords authenticate users.
//
// These records are part of a store's replicated state (kv.Store.Access). They are changed through
// the Raft log, so every replica has the same State at the same log index. A State is immutable,
// and State.Apply returns a new State.
//
// In a cluster without users, every client has all rights. Adding the first user enables
// authentication, unless you apply [DisableAuth] in the same call.
package access
