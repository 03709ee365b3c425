package server

import (
	"context"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/kvmachine"
	"github.com/ledgerkv/ledgerkv/internal/rights"
	"github.com/ledgerkv/ledgerkv/internal/wire/rpc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// allowed carries a request out if whoever sends it may do that. rights.Authorization says how that
// is decided.
func (h handler) allowed(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
	var result rpc.Message
	a := rights.Authorization{Request: h.request(call)}
	err := h.authorize(ctx, &a, call.Warn, func() (err error) {
		call.Session.Allowed = a.Allowed()
		if result, err = h.dispatch(ctx, call); err == nil && call.Session.ID != 0 {
			err = a.CheckResult(result)
		}
		return err
	})
	if administers(call.Verb) {
		h.noteAdministration(&a, fmt.Sprint(call.Remote()), err)
	}
	return result, err
}

// authorize calls do if the request is allowed, and again if it did nothing as rights changed.
func (h handler) authorize(ctx context.Context, a *rights.Authorization, warn func(message string, attrs ...any), do func() error) error {
	if h.users == nil {
		return do()
	}
	err := h.permit(ctx, warn, a)
	if err == nil {
		err = h.throttle(&a.Request) // who is denied must not use up the rate of others
	}
	for err == nil {
		err = do()
		switch a.After(h.accessState(), err) {
		case rights.Finish:
			return err
		case rights.Recheck:
			return h.permit(ctx, warn, a)
		case rights.Repeat:
			err = h.permit(ctx, warn, a)
		}
	}
	return err
}

// request is a call as far as rights go.
func (h handler) request(call *rpc.Call) rights.Request {
	return h.withGroupKind(rights.Request{Who: call.Credentials(), Verb: call.Verb, Group: call.Group, HandOn: call.HandOn, Args: call})
}

// withGroupKind sets Log and Users.
func (h handler) withGroupKind(r rights.Request) rights.Request {
	if g := h.group(r.Group); g != nil && h.users != nil {
		r.Log, r.Users = g.Engine == "" && g.Store == nil, g.Name == h.users.Load().Name
	}
	return r
}

// accessState gives what this node has applied of the access state; nil while it has no store for
// it, or one that has stopped, and so learns of no change.
func (s *Server) accessState() *access.State {
	if s.users == nil {
		return nil
	}
	g := s.users.Load()
	if g.Group.Group == nil || g.Group.Group.Role().Err != nil || g.Group.Group.Serving() != nil {
		return nil
	}
	state := kvmachine.AccessOf(g.Group.Group)
	if closed := state.Closed(); closed != s.sawUsers.Load() && (closed || s.monitor.CaughtUp(g.Name)) {
		s.sawUsers.Store(closed)
	}
	return state
}

// hadUsers says whether there were users when the node last knew.
func (s *Server) hadUsers() bool {
	return s.sawUsers.Load() || lastUsers(s.lastUsers.Load()) == usersThere
}

// known is what the node knows of the users now.
func (h handler) known() rights.Known {
	k := rights.Known{CaughtUp: h.monitor.CaughtUp(h.users.Load().Name)} // first: the state must be as new
	k.State, k.HadUsers = h.accessState(), h.hadUsers()
	k.HadNone = !k.HadUsers && lastUsers(h.lastUsers.Load()) == usersNone
	users := h.users.Load() // it is open if there is a state
	k.Replica = users.Group.Group
	k.CutOff = k.State != nil && k.State.Closed() && h.checkConnected(users) != nil
	return k
}

// stream watches over an answer that goes on. Those of the store with the users end by themselves
// when its replica is cut off.
func (h handler) stream(r rights.Request) *rights.Stream {
	s := rights.NewStream(r, h.accessState)
	if !r.Users {
		s.Stale = h.rightsStale
	}
	return s
}

// rightsStale says that there are users, and that the node may miss changes to them.
func (h handler) rightsStale() bool {
	k := h.known()
	return k.CutOff || k.State == nil && k.HadUsers
}

// permit fails with an error for the client if it may not do what it asks for, of which warn is
// told.
func (h handler) permit(ctx context.Context, warn func(message string, attrs ...any), a *rights.Authorization) error {
	for newest := false; ; newest = true {
		known, users := h.known(), h.users.Load()
		known.Newest = newest
		if !known.CaughtUp && known.State != nil && !known.HadUsers && !a.Users {
			known.CaughtUp = h.servesWithoutStore(a.Group)
		}
		reach, denied := a.Decide(known)
		switch {
		case denied != nil && denied.Code == rpc.CodeUnavailable:
			if f := h.monitor.GroupProblem(users.Name); f != nil { // the store may be back by now
				denied.Message += ": " + f.String()
			}
			return denied
		case denied != nil:
			warn("a request was denied", "verb", a.Verb, "reason", denied.Message)
			return denied
		case !reach:
			return nil
		}
		level := kv.Linearizable
		err := users.whileKeepingUp(ctx, func(ctx context.Context) error { return h.reach(ctx, users, &level, true) })
		if err != nil {
			if !known.State.Closed() {
				return err // as the request itself would say
			}
			return &rpc.Error{Code: rpc.CodeUnavailable, Message: fmt.Sprintf("this node can't tell whether that is allowed: %v", err)}
		}
	}
}

// servesWithoutStore says whether a node that knows of no users serves a group without asking the
// store. It may be a member of that group alone, and then never catches up. That is for nodes
// without TLS only, whose peer port lets everybody in anyway.
func (h handler) servesWithoutStore(group string) bool {
	g := h.group(group)
	return h.opts.TLS == nil && g != nil && g.Group.Group != nil &&
		h.checkConnected(g) == nil && h.checkConnected(h.users.Load()) != nil
}
