package kv

import (
	"context"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// Machine is the replicated state machine of a key-value group.
//
// Deprecated: Use a Store, or a Factory if you open the node yourself with package node.
type Machine = kvmachine.Machine

// Deleted is the result of applying a log entry that deletes keys.
//
// Deprecated: Use Store.Delete.
type Deleted = kvmachine.Deleted

// DeletedPart is the result of applying a range delete that removed only part of its key range.
//
// Deprecated: Use Store.DeleteRange.
type DeletedPart = kvmachine.DeletedPart

// MissingLeases lists the leases that a renewal did not find.
//
// Deprecated: Use Store.KeepAliveAll.
type MissingLeases = kvmachine.MissingLeases

// AccessVersion is the version of the store's [access.State] after a change to users, roles, tokens
// or quotas.
//
// Deprecated: Use Store.ChangeAccess.
type AccessVersion = kvmachine.AccessVersion

// Demand describes the state that a replica must reach before it can serve a read.
//
// Deprecated: Use the read methods of Store, with a ReadLevel in their options.
type Demand = kvmachine.Demand

// Watcher is a watch that does not block.
//
// Deprecated: Use Store.Watch.
type Watcher = kvmachine.Watcher

// FormatLeases is the first entry format with leases and sessions.
//
// Deprecated: Use Store.Grant, which activates the entry format that it needs.
const FormatLeases = kvmachine.FormatLeases

// FormatAccess is the first entry format with users, roles, tokens and quotas.
//
// Deprecated: Use Store.ChangeAccess, which activates the entry format that it needs.
const FormatAccess = kvmachine.FormatAccess

// NewMachine returns a [Machine] that keeps its keys in engine. The Machine takes ownership of the
// engine.
//
// Deprecated: Use NewFactory.
func NewMachine(engine statemachine.Engine) *Machine { return kvmachine.NewMachine(engine) }

// AppendPut encodes a put as a log entry, and appends the entry to dst.
//
// Deprecated: Use Store.Put.
func AppendPut(dst, key, value []byte) []byte { return kvmachine.AppendPut(dst, key, value) }

// AppendDelete encodes a delete as a log entry, and appends the entry to dst.
//
// Deprecated: Use Store.Delete.
func AppendDelete(dst, key []byte) []byte { return kvmachine.AppendDelete(dst, key) }

// AppendDeleteRange appends to dst the entry that deletes the keys in [from, to).
//
// Deprecated: Use Store.DeleteRange.
func AppendDeleteRange(dst, from, to []byte) []byte {
	return kvmachine.AppendDeleteRange(dst, from, to)
}

// AppendCompact encodes a compaction as a log entry, and appends the entry to dst.
//
// Deprecated: Use Store.Compact.
func AppendCompact(dst []byte, revision Revision) []byte {
	return kvmachine.AppendCompact(dst, revision)
}

// AppendTxn encodes a valid transaction as a log entry, and appends the entry to dst.
//
// Deprecated: Use Store.Txn.
func AppendTxn(dst []byte, txn Txn) []byte { return kvmachine.AppendTxn(dst, txn) }

// AppendGrant appends to dst the entry that grants a lease.
//
// Deprecated: Use Store.GrantID.
func AppendGrant(dst []byte, id LeaseID, ttl time.Duration) []byte {
	return kvmachine.AppendGrant(dst, id, ttl)
}

// AppendRenew appends to dst the entry that renews leases.
//
// Deprecated: Use Store.KeepAliveAll.
func AppendRenew(dst []byte, ids ...LeaseID) []byte { return kvmachine.AppendRenew(dst, ids...) }

// AppendRevoke appends to dst the entry that revokes a lease.
//
// Deprecated: Use Store.Revoke.
func AppendRevoke(dst []byte, id LeaseID) []byte { return kvmachine.AppendRevoke(dst, id) }

// AppendClock appends to dst a log entry that advances the store's lease clock. That clock
// determines when leases expire. The argument "reading" is the clock's new value, in milliseconds.
//
// Deprecated: Use a Store, which advances the lease clock by itself.
func AppendClock(dst []byte, reading uint64) []byte { return kvmachine.AppendClock(dst, reading) }

// AppendAccess appends to dst the entry that changes users, roles, tokens or quotas.
//
// Deprecated: Use Store.ChangeAccess.
func AppendAccess(dst []byte, seen uint64, changes ...access.Change) []byte {
	return kvmachine.AppendAccess(dst, seen, changes...)
}

// InSession returns a copy of body, which is an encoded log entry. The copy is marked as a write of
// the session with the given id.
//
// Deprecated: Use the sessions of package kv/coord.
func InSession(body []byte, id LeaseID, sequence, acknowledged uint64) []byte {
	return kvmachine.InSession(body, id, sequence, acknowledged)
}

// AllowedBy returns a copy of body, which is an encoded log entry. The copy takes effect only if
// the store's [access.State] has the given version.
//
// Deprecated: Use package kv/server, which checks the rights of clients.
func AllowedBy(body []byte, version uint64) []byte { return kvmachine.AllowedBy(body, version) }

// Reach blocks until the group's state machine has applied enough entries for a read at the given
// level.
//
// Deprecated: Use the read methods of Store, with a ReadLevel in their options.
func Reach(ctx context.Context, group *node.Group, level ReadLevel) error {
	return kvmachine.WaitForReadLevel(ctx, group, level)
}

// DemandOf returns the state that the replica must reach to serve a read at the given level.
//
// Deprecated: Use the read methods of Store, with a ReadLevel in their options.
func DemandOf(group *node.Group, level ReadLevel) Demand { return kvmachine.DemandOf(group, level) }

// AccessOf returns the replica's current users, roles, tokens and quotas. The caller must not
// modify the result.
//
// Deprecated: Use Store.Access.
func AccessOf(group *node.Group) *access.State { return kvmachine.AccessOf(group) }

// LeaseTTL returns the TTL of a lease, or 0 if the replica has no such lease.
//
// Deprecated: Use Store.LeaseStatus.
func LeaseTTL(group *node.Group, id LeaseID) time.Duration { return kvmachine.LeaseTTL(group, id) }

// Revisions returns the replica's oldest readable revision and its newest revision.
//
// Deprecated: Use Store.Status.
func Revisions(group *node.Group) (compacted, newest Revision) { return kvmachine.Revisions(group) }

// NewWatcher starts a watch. The watch calls the function "wake" whenever Watcher.Next may have new
// changes to return.
//
// Deprecated: Use Store.Watch.
func NewWatcher(group *node.Group, opts WatchOptions, wake func()) *Watcher {
	return kvmachine.NewWatcher(group, opts, wake)
}
