package rights

import (
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/kvmachine"
	"github.com/ledgerkv/ledgerkv/internal/wire/rpc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Authorization decides about one request. Whoever carries the request out calls Decide before and
// After behind, and does what they say.
//
// No request is decided by rights that are older than what it reads or changes:
//   - The entry of a write names the version of the access state that has allowed it (Allowed). It
//     is refused if another version is in force where it is applied, and decided again here.
//   - A read is decided again if the rights have changed meanwhile.
//   - Nobody is denied anything before this node has reached the newest version.
//   - Nobody is let in for want of users before this node has caught up: it may not have heard of
//     them.
//   - A node that has not caught up, or is cut off, allows nothing but its status before it has
//     reached the newest version: a right may be gone.
//
// The access state is that of one store. Writes to other groups are allowed by what this node has
// applied of it. Before the first user there may be no entry format that has versions; a write
// which is under way then may be carried out behind the first user.
type Authorization struct {
	Request
	// needs are those of the request once a state with users was seen.
	needs []Need
	// state is the one that has allowed the request, allowed what its entry says of it.
	state   *access.State
	allowed uint64
}

// Known is what a node knows of the users.
type Known struct {
	// State is what it has applied of the access state; nil if its replica of the store with them is
	// not open, or out of service.
	State *access.State
	// Replica is that replica, if there is a State.
	Replica Replica
	// CaughtUp: it has reached what was the newest state at some time since its start. Newest: it has
	// reached the state that was the newest when the request came, or a later one (kv.Linearizable).
	CaughtUp, Newest bool
	// CutOff: the replica knows no leader, or is no member, and so may miss changes.
	CutOff bool
	// HadUsers: there were users when the node last knew, maybe before its start. HadNone: there were
	// none.
	HadUsers, HadNone bool
}

// Replica is a *node.Group.
type Replica interface {
	// Format is the entry format in force, as far as this replica knows.
	Format() uint32
	// Role says who leads.
	Role() node.RoleState
}

// Decide gives the reason to deny the request, nil if it is allowed. With reach the node has to
// reach the newest state first, and call Decide again.
func (a *Authorization) Decide(k Known) (reach bool, denied *rpc.Error) {
	a.state, a.allowed = k.State, 0
	if k.State == nil {
		// The leader would take a forwarded write for one that is allowed.
		if k.HadUsers && !a.isStatus() || a.Users && a.HandOn && !a.reads() {
			return false, cannotTell()
		}
		return false, nil
	}
	// A change of the access state puts the format in force before it is proposed.
	if a.Users && a.Verb.Writes() && (a.Verb == rpc.VerbChangeAccess || k.Replica.Format() >= kvmachine.FormatAccess) {
		a.allowed = k.State.Version + 1
	}
	if !k.State.Closed() {
		return !k.Newest && !a.mayBelieve(k), nil
	}
	if a.needs == nil {
		var err error
		if a.needs, err = a.Needs(); err != nil {
			return false, nil // the verb fails in the same way, and says what is wrong with its arguments
		}
	}
	denied = a.check(a.needs, k.State)
	if denied != nil && !k.Newest { // a user or a right may be so new that this node has not heard of it
		return true, nil
	}
	if (!k.CaughtUp || k.CutOff) && !k.Newest && !a.isStatus() {
		return a.allowed == 0 || a.reads(), nil // other writes are checked where they are applied
	}
	return false, denied
}

func cannotTell() *rpc.Error {
	return &rpc.Error{Code: rpc.CodeUnavailable, Message: "this node can't tell what is allowed"}
}

// mayBelieve says whether a state without users suffices to let everybody in.
func (a *Authorization) mayBelieve(k Known) bool {
	switch {
	case k.CaughtUp && a.Users && a.HandOn && a.allowed == 0 && !a.reads():
		// Nothing refuses this write where it is applied, and a follower may be behind.
		return k.Replica.Role().Role == raft.Leader
	case k.CaughtUp, a.isStatus():
		return true
	}
	// Reads of a cluster without users need no majority; writes do anyway.
	return a.reads() && (k.HadNone || !k.HadUsers && a.Users)
}

// isStatus: the request says why there is no store, and where others are.
func (r *Request) isStatus() bool { return r.Verb == rpc.VerbStatus || r.Verb == rpc.VerbMembers }

// Allowed is what the entry of a write has to say of what has allowed it (session.Write.Allowed).
func (a *Authorization) Allowed() uint64 { return a.allowed }

// User is who has sent a request that Decide has allowed. Without users it is the certificate's
// name.
func (a *Authorization) User() string {
	if a.state != nil && a.Who.Token != (access.TokenHash{}) {
		if token, known := a.state.Token(a.Who.Token); known {
			return token.User
		}
	}
	return a.Who.Name
}

// Next is what follows from an attempt to carry a request out.
type Next uint8

const (
	// Finish: the result or the error is the answer.
	Finish Next = iota
	// Repeat: nothing was done, as the rights have changed. Decide, and carry it out again.
	Repeat
	// Recheck: the rights have changed since Decide. If it allows the request still, the result is the
	// answer.
	Recheck
)

// After says what follows once the request was carried out or has failed. now is what the node has
// applied of the access state.
func (a *Authorization) After(now *access.State, err error) Next {
	changed := now != a.state
	switch {
	case errors.Is(err, kv.ErrAccessChanged) && !errors.Is(err, kv.ErrUncertain) && a.allowed != 0:
		if a.Verb == rpc.VerbChangeAccess && !changed {
			return Finish // it is not the version that the client has seen
		}
		return Repeat
	case err == nil && changed && a.reads() && !a.Verb.Streams(): // these have a Stream
		return Recheck
	}
	return Finish
}

// check gives the reason to deny a request with these needs; nil: it is allowed.
func (r *Request) check(needs []Need, state *access.State) *rpc.Error {
	if !state.Closed() {
		return nil
	}
	if r.Who.Node && r.isStatus() {
		return nil // another node, for its page of the cluster
	}
	user, problem := Identify(state, r.Who, time.Now())
	if problem != "" {
		return &rpc.Error{Code: rpc.CodeDenied, Message: problem}
	}
	for i := range needs {
		if n := &needs[i]; !n.allowed(user, r.Group) {
			return &rpc.Error{Code: rpc.CodeDenied, Message: fmt.Sprintf("the user %s may not %s", user.Name, n.describe(r.Group))}
		}
	}
	return nil
}

// Identify gives the user that a client is, or why it is none.
func Identify(state *access.State, who rpc.Credentials, now time.Time) (*access.Subject, string) {
	if who.Token != (access.TokenHash{}) {
		token, known := state.Token(who.Token)
		switch {
		case !known:
			return nil, "the token is not known here, or was taken back"
		case !token.Expires.IsZero() && !now.Before(token.Expires):
			return nil, fmt.Sprintf("the token %s of the user %s has expired on %s", token.Hash.ID(), token.User, token.Expires.UTC().Format(time.DateTime))
		}
		return state.User(token.User), ""
	}
	if who.Name == "" {
		return nil, "this cluster has users: show a client certificate or a token"
	}
	if user := state.User(who.Name); user != nil {
		return user, ""
	}
	return nil, fmt.Sprintf("there is no user %q, for whom the certificate is", who.Name)
}
