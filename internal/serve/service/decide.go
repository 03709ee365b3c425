package service

import (
	"errors"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/monitor"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// decision is what Decide has found out about a request.
type decision struct {
	// Log: the request's group is a log. Users: it is the store with the users. Set before Decide.
	Log, Users bool
	// state is the access state that was evaluated, and user the caller in it. user is nil while
	// authentication is not enabled.
	state *access.State
	user  *access.Subject
	// allowed is session.Write.Allowed for the entry of a write.
	allowed uint64
}

// Known is what a node knows of the users.
type Known struct {
	// State is the access state that it has applied. It is nil if its replica of the store with the
	// users is not open, or out of service.
	State *access.State
	// CaughtUp is true if it has reached the newest state at some time since it started. Newest is
	// true if it has done so since the request arrived.
	CaughtUp, Newest bool
	// CutOff: the replica may miss changes, as it knows no leader, is not a member or has stalled.
	CutOff bool
	// HadUsers is true if the node last knew that there were users, possibly before it started.
	// HadNone is true if it last knew that there were none.
	HadUsers, HadNone bool
	evidence
}

// Decide returns the reason to deny the request, or nil if it is allowed. If reach is true, the
// node must first catch up with the newest access state, and then call Decide again.
//
// Together with After it ensures that no request is decided by rights older than what it reads or
// changes:
//   - The entry of a write names the version of the access state that allowed it. It is refused if
//     another version is active when it is applied, and is then decided again.
//   - A read is decided again if the rights have changed meanwhile.
//   - No request is denied before this node has reached the newest version.
//   - A node that has not caught up does not conclude that there are no users.
//   - A node that has not caught up, or is cut off, allows only diagnostic operations before it has
//     reached the newest version, because a right may have been revoked.
//
// The access state is that of one store. Writes to other groups are authorized by this node's
// applied copy of it. Before the first user exists, the entry format may have no versions, so a
// write that is in flight then may be applied after the first user is added.
func (r *Request) Decide(k Known) (reach bool, denied *rpc.Error) {
	r.state, r.user, r.allowed = k.State, nil, 0
	if k.State == nil {
		// The leader would assume that a forwarded write is authorized.
		if (k.HadUsers && !r.Op.has(diagnostic)) || (r.Users && r.Forward && r.Writes()) {
			return false, rights.Unknown()
		}
		return false, nil
	}
	if r.Users && r.Op.has(write) {
		r.allowed = k.State.Version + 1
	}
	if !k.State.AuthEnabled() {
		return !k.Newest && !r.trustsNoUsers(k), nil
	}
	// Another node may ask, for its cluster page.
	if r.Op.has(anonymous) || (r.Who.Node && r.Op.has(diagnostic|forNodes)) {
		return false, nil
	}
	r.user, denied = rights.Check(k.State, r.Who, r.Group, r.Needs())
	if r.probesGroup(denied) {
		denied = rights.Denied("the user %s has no right on the group %.256q", r.user.Name, r.Group)
	}
	if denied != nil && !k.Newest { // a user or a right may be so new that this node has not heard of it
		return true, nil
	}
	if (!k.CaughtUp || k.CutOff) && !k.Newest && !r.Op.has(diagnostic) {
		return r.allowed == 0 || !r.Writes(), nil // other writes are checked where they are applied
	}
	return false, denied
}

// probesGroup reports whether the answer would tell a user about a group on which it has no right, if only that it
// exists. denied is the result of checking the request's needs.
func (r *Request) probesGroup(denied *rpc.Error) bool {
	switch {
	case r.user == nil, r.Invalid != nil, r.Group == "", r.Op == OpStatus:
		return false
	case r.Port == monitor.Etcd: // The port chooses the group, and etcd lets any user list the members.
		return false
	case denied != nil && r.Op != OpLogGet && r.Op != OpLogFollow: // Only their needs depend on the group's kind.
		return false
	}
	return !r.user.Has(^access.Right(0), r.Group)
}

// trustsNoUsers reports whether a state without users is recent enough to allow the request.
func (r *Request) trustsNoUsers(k Known) bool {
	if k.CaughtUp || r.Op.has(diagnostic) {
		return true
	}
	// Reads of a cluster without users need no majority; writes do anyway.
	return !r.Writes() && (k.HadNone || (!k.HadUsers && r.Users))
}

// Allowed returns session.Write.Allowed for the entry of a write that Decide has allowed.
func (r *Request) Allowed() uint64 { return r.allowed }

// User returns the name of the caller that Decide has identified. While authentication is not
// enabled it is the name in the certificate.
func (r *Request) User() string {
	if r.user != nil {
		return r.user.Name
	}
	return r.Who.Name
}

// Next is what to do after an attempt to serve a request.
type Next uint8

const (
	// Finish: the result or the error is the answer.
	Finish Next = iota
	// Repeat: nothing was done, because the rights or a lease have changed. Decide, and try again.
	Repeat
	// Recheck: the rights have changed since Decide. The result is the answer if Decide still allows
	// the request.
	Recheck
)

// After returns what to do after an attempt that ended with err. now is the access state that the
// node has applied.
func (r *Request) After(now *access.State, err error) Next {
	changed, checked := now != r.state, r.allowed != 0 || r.Session.Tenant.User != ""
	switch {
	case err != nil && checked && errors.Is(err, kv.ErrAccessChanged) && !errors.Is(err, kv.ErrUncertain):
		if r.Op == OpChangeAccess && !changed {
			return Finish // it is not the version that the client has seen
		}
		return Repeat
	case err == nil && changed && !r.Writes() && !r.Op.has(streams):
		return Recheck
	}
	return Finish
}

// CheckReplay fails if the result of a session's write has keys that the user may not read. A
// session without an owner may return what it kept of another user's write. Sums and offsets name no
// key; the state machine returns them only to a write with the same counters and streams.
func (r *Request) CheckReplay(results ...model.OpResult) error {
	if r.user == nil || r.Session.ID == 0 {
		return nil
	}
	hidden := func(item model.Item) bool { return !r.user.AllowsKey(access.Read, r.Group, item.Key) }
	for i := range results {
		x := &results[i]
		if (x.Found && hidden(x.Item)) || (x.Range != nil && slices.ContainsFunc(x.Range.Items, hidden)) ||
			(x.Txn != nil && r.CheckReplay(x.Txn.Results...) != nil) {
			return rights.Denied("the user %s may not read the result of another write of this session", r.user.Name)
		}
	}
	return nil
}
