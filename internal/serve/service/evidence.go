package service

import (
	"context"
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// Whether authentication is enabled is a fact of the cluster. A node's copy of the users' store can show that it
// is, but not that it isn't: the copy may be old, incomplete or missing. This file has the other sources.

// evidence is what a node knows about users whom its access state does not show.
type evidence struct {
	// exist and none are answers. With pending, one is needed and has not arrived yet.
	exist, none, pending bool
	// inherited: the node has data that may be protected, and has never known whether it is.
	inherited bool
}

// catalogWait is how long after its start a node refuses writes for want of an answer. After that, a cluster that
// had no users serves without its catalog.
const catalogWait = 5 * time.Second

// evidenceBeyond returns the evidence if state, which may be nil, has authentication disabled.
func (s *Service) evidenceBeyond(users Group, state *access.State) (e evidence) {
	if state != nil && state.AuthEnabled() {
		return e
	}
	view := s.authView()
	for _, store := range view.Enabled {
		if store.Name == s.opts.Users || (users.Replica != nil && users.Replica.ID() == store.ID) {
			e.exist = e.exist || state == nil || state.Version < store.Version
		} else { // Older releases left unused users in other stores. A node that has both knows which one counts.
			e.exist = e.exist || s.opts.Users == "" ||
				(errors.Is(s.opts.Lookup(store.Name).Err, ErrAbsent) && s.opts.Node().Group(store.Name) == nil)
		}
	}
	e.pending = view.Pending && !(users.isDefault() && users.serving() && s.connected(users))
	for _, name := range s.opts.OtherStores {
		caughtUp := s.opts.Monitor.CaughtUp(name) // read first, so the state is at least as new
		if g := s.opts.Lookup(name); !errors.Is(g.Err, ErrAbsent) {
			e.exist = e.exist || (g.serving() && kvmachine.AccessOf(g.Replica).AuthEnabled())
			e.pending = e.pending || !g.serving() || !caughtUp
		}
	}
	record := usersRecord(s.recorded.Load())
	e.none = view.Known && !e.exist && !e.pending
	e.inherited = record == usersUnknown && !e.none && (view.Joined || view.Restored || len(s.opts.OtherStores) > 0)
	return e
}

func (s *Service) authView() catalog.AuthView {
	if s.opts.Node == nil || s.opts.Node() == nil {
		return catalog.AuthView{}
	}
	return s.opts.Node().Auth()
}

// isDefault reports whether nodes with more stores would take the users from this one, too.
func (g Group) isDefault() bool { return g.Name == "kv" || (g.Replica != nil && g.Replica.ID() == 1) }

// isMember reports whether the replica is in service and belongs to its group.
func (g Group) isMember() bool {
	if !g.serving() {
		return false
	}
	_, member := g.Replica.Self()
	return member
}

// unsure reports whether a request has to wait for an answer.
func (s *Service) unsure(r *Request, k Known, users Group) bool {
	if !k.pending || (r.Users && users.isDefault() && len(s.opts.OtherStores) == 0) { // Decide protects that store.
		return false
	}
	return k.HadUsers || k.inherited || (r.Writes() && s.opts.Monitor.Uptime() < catalogWait)
}

// checkEvidence refuses a request that the access state would allow for want of users, if there are or may be some.
// It updates k while it waits for an answer. reach is as for Decide.
func (s *Service) checkEvidence(ctx context.Context, r *Request, g, users Group, k *Known) (reach bool, _ *rpc.Error) {
	if r.Op.has(diagnostic) {
		return false, s.checkReport(r, *k)
	}
	for waited := time.Duration(0); !k.exist && s.unsure(r, *k, users); waited += retryInterval {
		if waited >= s.opts.LeaderWait || ctx.Err() != nil || !g.isMember() {
			return false, unknownBecause("it has yet to learn whether the cluster has users")
		}
		_ = clock.Sleep(ctx, retryInterval)
		k.evidence = s.evidenceBeyond(users, k.State)
	}
	switch {
	case !s.locked(*k), r.Op.has(anonymous) && users.isMember():
		return false, nil
	case !k.Newest && users.isMember():
		return true, nil
	case !k.exist && k.Newest:
		return false, rights.Denied("this node requires authentication, which is not enabled yet; " +
			`create an administrator with "ledgerkv user recover"`)
	case k.exist && r.Who == (rpc.Credentials{}):
		return false, rights.Denied("this cluster has users, and the request is anonymous")
	}
	return false, unknownBecause("it needs a working replica of the store that holds the users")
}

// checkReport keeps a node's status, which names all stores, from strangers while the node can't check its users.
// Without TLS nobody could identify themselves then, and the peer port tells anyone more.
func (s *Service) checkReport(r *Request, k Known) *rpc.Error {
	certified := r.Who.Name != "" || r.Who.Node
	if r.Op != OpStatus || !s.opts.TLS || certified || !k.missesUsers() {
		return nil
	}
	return unknownBecause("it can't check tokens now, so its status needs the secret or a client certificate")
}

// MissesUsers reports whether there are users that the node can't check. That lasts for as long as their store is
// damaged, and from a restart until the store has a leader.
func (s *Service) MissesUsers() bool {
	k, _ := s.known()
	return k.missesUsers() || s.replaysBackup()
}

// MayMissTenants is MissesUsers, except for a node that has no users and is locked only by Options.RequireAuth.
// That state lasts for ever in a program that identifies its own users.
func (s *Service) MayMissTenants() bool {
	k, _ := s.known()
	record := usersRecord(s.recorded.Load())
	switch {
	case s.replaysBackup():
		return true
	case !k.missesUsers():
		return false
	case k.exist, s.sawUsers.Load(), record == usersExist:
		return true
	default:
		return k.State == nil && record != usersNone
	}
}

func (k Known) missesUsers() bool { return k.HadUsers && (k.State == nil || !k.State.AuthEnabled()) }

// locked reports whether callers must authenticate although the access state does not say so.
func (s *Service) locked(k Known) bool {
	return k.exist || (s.opts.RequireAuth && (k.State == nil || !k.State.AuthEnabled()))
}

func unknownBecause(reason string) *rpc.Error {
	err := rights.Unknown()
	err.Message += ": " + reason
	return err
}
