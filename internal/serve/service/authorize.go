package service

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// authorize identifies the caller and checks its rights. It waits for the newest access state where
// Decide asks for that.
func (s *Service) authorize(ctx context.Context, r *Request, g Group) error {
	r.Log = g.Log
	r.Users = r.Group == s.opts.Users && r.Group != ""
	if r.Who.Embedded { // Its rights don't depend on the users, so it need not wait for their store.
		return nil
	}
	for newest := false; ; newest = true {
		known, users := s.known()
		known.Newest = newest
		s.recordFirstUsers(known)
		reach, denied := s.checkEvidence(ctx, r, g, users, &known)
		known.HadUsers = known.HadUsers || (known.inherited && s.opts.Users != "")
		// A node that is only a member of another group never catches up with the users' store. Without the
		// catalog's word, it serves that group only without TLS, where its peer port is unauthenticated anyway.
		if !known.CaughtUp && known.State != nil && !known.HadUsers && !r.Users {
			known.CaughtUp = (known.none || !s.opts.TLS) && g.Err == nil && s.connected(g) && !s.connected(users)
		}
		if !reach && denied == nil {
			reach, denied = r.Decide(known)
		}
		if !reach && denied == nil {
			reach, denied = s.checkStranger(r, known)
		}
		if denied != nil {
			if problem := s.opts.Monitor.GroupProblem(users.Name); denied.Code == rpc.CodeUnavailable && problem != nil {
				denied.Message += ": the users' store " + problem.Text // The caller is unknown, so it gets no name.
			}
			return denied
		}
		if !reach {
			return nil
		}
		if err := s.waitForLevelUnlessBehind(ctx, users, kv.Linearizable); err != nil {
			if !known.State.AuthEnabled() {
				return err // as the request itself would fail
			}
			return &rpc.Error{
				Code:    rpc.CodeUnavailable,
				Message: fmt.Sprintf("this node can't tell whether that is allowed: %v", err),
			}
		}
	}
}

// known returns what the node knows of the users, and their store.
func (s *Service) known() (Known, Group) {
	k := Known{CaughtUp: s.opts.Monitor.CaughtUp(s.opts.Users)} // read first, so the state is at least as new
	users := s.opts.Lookup(s.opts.Users)
	k.State = s.stateOf(users)
	k.evidence = s.evidenceBeyond(users, k.State)
	k.HadUsers = s.locked(k) || s.sawUsers.Load() || usersRecord(s.recorded.Load()) == usersExist
	k.HadNone = !k.HadUsers && usersRecord(s.recorded.Load()) == usersNone
	k.CutOff = k.State != nil && k.State.AuthEnabled() && (!s.connected(users) || users.Replica.KeepingUp() != nil)
	return k, users
}

// ReadsNeedLeader reports whether even a local read of a store needs a leader now, to check the caller's rights.
func (s *Service) ReadsNeedLeader(store string) bool {
	k, _ := s.known()
	if k.State == nil {
		return k.HadUsers
	}
	mayHaveUsers := k.HadUsers || k.inherited || (!k.HadNone && store != s.opts.Users)
	return k.CutOff || (mayHaveUsers && !k.CaughtUp)
}

// connected reports whether an open replica is a member and knows a leader at this moment.
func (s *Service) connected(g Group) bool {
	role := g.Replica.Role()
	_, member := g.Replica.Self()
	return member && role.Leader != "" && role.Err == nil
}

// Users returns the store that holds the users. Its name is empty if there is none.
func (s *Service) Users() Group { return s.opts.Lookup(s.opts.Users) }

// AccessState returns the access state that this node has applied. It is nil while the node has no
// store with users, or one that has stopped and so learns of no change.
func (s *Service) AccessState() *access.State {
	if s.opts.Users == "" {
		return nil
	}
	return s.stateOf(s.Users())
}

func (s *Service) stateOf(users Group) *access.State {
	if !users.serving() {
		return nil
	}
	state := kvmachine.AccessOf(users.Replica)
	if enabled := state.AuthEnabled(); enabled != s.sawUsers.Load() && (enabled || s.opts.Monitor.CaughtUp(users.Name)) {
		s.sawUsers.Store(enabled)
	}
	return state
}

// serving reports whether the replica is open and has not stopped or lost its state.
func (g Group) serving() bool {
	return g.Err == nil && g.Replica.Role().Err == nil && g.Replica.Serving() == nil
}

// Identify returns the user who asks for an admin page. It never waits, as the pages are needed
// most without a majority. While there are no users, any certificate identifies its holder.
func (s *Service) Identify(who rpc.Credentials) (name string, err error) {
	if s.replaysBackup() {
		return "", errors.New("this node can't authenticate users, as it has yet to load the restored ones")
	}
	state := s.AccessState()
	enabled, hasToken := state != nil && state.AuthEnabled(), who.Token != (access.TokenHash{})
	switch {
	case !enabled && s.HadUsers():
		return "", errors.New("this node can't authenticate users, as its store is not ready")
	case !enabled && !hasToken:
		return who.Name, nil
	case state == nil:
		return "", errors.New("this node can't verify the token, as it has no store open")
	}
	user, denied := rights.Check(state, who, "", nil)
	if denied != nil {
		return "", errors.New(denied.Message)
	}
	return user.Name, nil
}

// Stream returns what checks the later parts of an answer. The call of a member needs no user, so it gets nil. Only the
// client port knows the members, and it ends their watches and waiting reads itself.
func (s *Service) Stream(r *Request) *rights.Stream {
	if r.Who.Embedded {
		return nil
	}
	r.Log = s.groupOf(r).Log
	stream := rights.NewStream(r.Who, r.Group, r.Needs(), s.AccessState)
	stream.Stale = s.stale
	if r.Group == s.opts.Users { // Streams of that store end by themselves when its replica is behind.
		stream.Stale = func() bool {
			users := s.Users()
			state := s.stateOf(users)
			return s.locked(Known{State: state, evidence: s.evidenceBeyond(users, state)})
		}
	}
	return stream
}

// stale reports whether there are users, and the node may miss changes to them.
func (s *Service) stale() bool {
	k, _ := s.known()
	return k.CutOff || s.locked(k) || (k.State == nil && k.HadUsers)
}

const (
	// StreamInterval is how often idle streams are checked for revoked rights.
	StreamInterval = 250 * time.Millisecond
	// expiryInterval is how often they are checked for expired tokens.
	expiryInterval = 10 * time.Second
)

// RightsChanged returns a function for one goroutine to poll. It reports whether idle streams have
// to be checked again, because rights have changed or a token may have expired.
func (s *Service) RightsChanged() func() bool {
	last, checked := s.AccessState(), time.Now()
	unknown := new(access.State)
	return func() bool {
		now := s.AccessState()
		if s.stale() {
			now = unknown
		}
		if now == last && (now == nil || !now.AuthEnabled() || time.Since(checked) < expiryInterval) {
			return false
		}
		last, checked = now, time.Now()
		return true
	}
}
