package clients

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// authStep is a change of the access state, and the state after it.
type authStep struct {
	change            access.Change
	hasUsers, enabled bool
}

var setRoot = access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}})

// authSteps are applied in a cycle, so the version of an access state determines its content.
var authSteps = []authStep{
	{change: access.RemoveUser("root")}, // Removing the last user ends DisableAuth.
	{change: setRoot, hasUsers: true, enabled: true},
	{change: access.DisableAuth(), hasUsers: true},
	{change: access.EnableAuth(), hasUsers: true, enabled: true},
	{change: access.DisableAuth(), hasUsers: true},
	{change: setRoot, hasUsers: true}, // Other changes don't end it.
}

func authAt(version uint64) authStep { return authSteps[version%uint64(len(authSteps))] }

// authSwitch enables and disables authentication. It leaves it off after the faults.
type authSwitch struct {
	// The version of the access state is at least committed, and at most requested.
	committed, requested atomic.Uint64
}

func (r *run) startAuthSwitch() *authSwitch {
	// Later changes name the version that they follow, which is impossible for version 0.
	version, err := r.cluster.Store(0).ChangeAccess(r.ctx, 0, authAt(1).change)
	if err != nil {
		r.t.Fatalf("seed %d: the first user: %v", r.seed, err)
	}
	s := &authSwitch{}
	s.committed.Store(version)
	s.requested.Store(version)
	r.startEmbedded("authentication switch", s.advance)
	r.startEmbedded("checker of access states", func(a *actor) {
		for i := range a.cluster.Size() {
			a.checkAuth(i, kvmachine.Of(bridge.Group(a.cluster.Store(i).Group())).Access())
		}
		a.progressed()
	})
	return s
}

// advance tries to apply the next of authSteps.
func (s *authSwitch) advance(a *actor) {
	if !a.pause(time.Second) {
		return
	}
	ctx, cancel := a.embeddedContext()
	defer cancel()
	i := a.random.IntN(a.cluster.Size())
	state, err := a.cluster.Store(i).Access(ctx)
	if err != nil {
		return
	}
	a.checkAuth(i, state)
	s.committed.Store(state.Version)
	if a.isCalm() && state.Version == s.requested.Load() && !authAt(state.Version).enabled {
		a.progressed()
		return
	}
	if state.AuthEnabled() {
		if _, err := a.cluster.Store(i).ChangeAccess(ctx, state.Version, access.RemoveUser("root")); err == nil {
			a.t.Errorf("seed %d: the last user was removed without DisableAuth", a.seed)
		}
	}
	changes := []access.Change{authAt(state.Version + 1).change}
	if a.random.IntN(2) == 0 { // Otherwise authentication is enabled only while all nodes can be reached.
		changes = append(changes, access.Force())
	}
	s.requested.Store(state.Version + 1)
	if version, err := a.cluster.Store(i).ChangeAccess(ctx, state.Version, changes...); err == nil {
		s.committed.Store(version)
	}
}

// checkAuth checks an access state of node i against its version.
func (r *run) checkAuth(i int, state *access.State) {
	if want := authAt(state.Version); state.HasUsers() != want.hasUsers || state.AuthEnabled() != want.enabled {
		r.failf("%s at access version %d: users %v and authentication %v, expected %v and %v",
			r.cluster.ID(i), state.Version, state.HasUsers(), state.AuthEnabled(), want.hasUsers, want.enabled)
	}
}

// beginWrite is called before a write without credentials. It returns the check of the result, which
// applies if the access state has not changed in between.
func (s *authSwitch) beginWrite(a *actor) (check func(error)) {
	version := s.committed.Load()
	return func(err error) {
		switch state, denied := authAt(version), errors.Is(err, client.ErrDenied); {
		case s.requested.Load() != version:
		case err == nil && state.enabled:
			a.failf("%s: a write without credentials succeeded at access version %d", a.name, version)
		case denied && !state.enabled:
			a.failf("%s: authentication is off at access version %d, but a write failed with: %v", a.name, version, err)
		case denied:
			a.reached.add("write denied")
		case err == nil && state.hasUsers:
			a.reached.add("write allowed although there are users")
		}
	}
}
