package importer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/backup"
	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/etcd/internal/roles"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

const (
	// accessBytes bounds the records of one change of the access state.
	accessBytes = 1 << 20
	// usersTimeout bounds the copy of users and roles, which is not interrupted.
	usersTimeout = time.Minute
)

// Users describes the users and roles that an import has copied.
type Users struct {
	// Users and Roles are the numbers of users and roles that the import added to the store.
	Users, Roles int
	// Token is a new token for the user root, and may be the only way to log in. It is set if the
	// import has enabled authentication. It is also set if the outcome of the request to enable
	// authentication is unknown.
	Token string
}

// skipsUsers is also true for a caller that can't receive root's token, and would be locked out.
func (o Options) skipsUsers() bool { return o.SkipUsers || o.Users == nil }

// accessStore is the access state of a Store.
type accessStore struct {
	name   string
	read   func(context.Context) (*access.State, error)
	change func(ctx context.Context, seen uint64, changes ...access.Change) (uint64, error)
}

// accessOf adapts a *client.Client or a *kv.Store. The released interface can't gain their methods.
func accessOf(store Store) (*accessStore, error) {
	type changer interface {
		ChangeAccess(ctx context.Context, seen uint64, changes ...access.Change) (uint64, error)
	}
	switch s := store.(type) {
	case interface {
		changer
		Group() string
		Access(context.Context) (*access.State, []access.Use, error)
	}:
		return &accessStore{s.Group(), func(ctx context.Context) (*access.State, error) {
			state, _, err := s.Access(ctx)
			return state, err
		}, s.ChangeAccess}, nil
	case interface {
		changer
		Group() *node.Group
		Access(context.Context) (*access.State, error)
	}:
		return &accessStore{s.Group().Name(), s.Access, s.ChangeAccess}, nil
	}
	return nil, &model.InvalidError{Field: "store", Err: model.ErrUnsupported,
		Problem: fmt.Sprintf("%T lacks the methods Group, Access and ChangeAccess", store)}
}

// isRefusal reports whether the store has refused a request permanently, and done nothing.
func isRefusal(err error) bool {
	_, invalid := errors.AsType[*model.InvalidError](err)
	return (invalid || errors.Is(err, fault.ErrPermanent)) && !errors.Is(err, errUncertain) &&
		!errors.Is(err, model.ErrAccessChanged)
}

// copyUsers adds the users and roles to the store, and enables authentication if etcd has.
func (w *writer) copyUsers(ctx context.Context, a accounts) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), usersTimeout)
	defer cancel()
	result := Users{Token: w.rootToken}
	err := errors.New("as requested")
	if !w.opts.SkipUsers {
		err = errors.New("the option Users is not set")
	}
	if !a.enabled && len(a.users)+len(a.roles) == 0 {
		err = nil
	} else if !w.opts.skipsUsers() {
		err = w.addAccounts(ctx, a, &result)
	}
	w.rootToken = result.Token
	if w.opts.Users != nil && ((err == nil && !a.preliminary) || result != Users{}) {
		w.opts.Users(result)
	}
	if err == nil {
		return nil
	}
	outcome := "etcd's users and roles were not copied"
	if errors.Is(err, errUncertain) {
		outcome = "etcd's users and roles may not have been copied"
	}
	switch {
	case !w.opts.skipsUsers() && !isRefusal(err):
		return fmt.Errorf("%s: %w", outcome, fault.Reason(err))
	case !a.enabled:
	case w.opts.skipsUsers():
		outcome += ", so unless the cluster has users of its own, every client can read and change the copy"
	case !isProtected(ctx, w.store):
		return fmt.Errorf("%s, and the copy would be open to every client: %w; add a user to the cluster first, "+
			"or accept that with --skip-users (Options.SkipUsers)", outcome, fault.Reason(err))
	}
	w.warn(fmt.Errorf("%s: %w", outcome, fault.Reason(err)))
	return nil
}

// renewLogin keeps the import's temporary token valid.
func (w *writer) renewLogin(ctx context.Context) error {
	if w.login == nil || time.Since(w.loggedIn) < backup.LoginLifetime/24 {
		return nil
	}
	w.loggedIn = time.Now()
	_, err := w.access.step(ctx, 0, []access.Change{w.login.Record()}, false)
	return err
}

// addAccounts adds all accounts. If the store refuses them, it adds those that protect it.
func (w *writer) addAccounts(ctx context.Context, a accounts, result *Users) error {
	store, err := accessOf(w.store)
	if err != nil {
		return err
	}
	if err := checkHoldsUsers(ctx, w.store, store); err != nil {
		return err
	}
	a.rootAdded = w.rootAdded
	err = w.applyPlan(ctx, store, a, result)
	if a.enabled && isRefusal(err) && w.applyPlan(ctx, store, accounts{enabled: true}, result) == nil &&
		result.Token != "" {
		w.warn(fmt.Errorf("authentication is enabled, but the store has refused etcd's users and roles, "+
			"so only root can log in: %w", fault.Reason(err)))
		return nil
	}
	return err
}

// applyPlan plans the changes for the store's current state, and makes them.
func (w *writer) applyPlan(ctx context.Context, store *accessStore, a accounts, result *Users) error {
	state, err := store.read(ctx)
	if err != nil {
		return err
	}
	p := planAccounts(a, state, store.name)
	users, token := p.users, ""
	enable := a.enabled && !state.AuthEnabled()
	if enable {
		token = rights.NewToken()
		w.login = cmp.Or(w.login, backup.NewLogin(roles.Root))
		w.loggedIn = time.Now()
		w.access = store
		ctx = w.login.Begin(ctx)
		users = append(append(users, protect(state, token)...), w.login.Record())
	}
	// Authentication starts with the last step.
	if !state.HasUsers() && len(users) > 0 && (!enable || len(steps(users)) > 1) {
		users = slices.Insert(users, 0, access.DisableAuth())
	}
	if enable && (state.HasUsers() || users[0].Kind == kvop.AccessAuthDisabled) {
		users = append(users, access.EnableAuth())
	}
	if _, _, err := state.Apply(slices.Concat(p.roles, users)); err != nil {
		return err
	}
	all, version := append(steps(p.roles), steps(users)...), state.Version
	for i, changes := range all {
		var last string
		if i == len(all)-1 {
			last = token
		}
		if version, err = store.step(ctx, version, changes, last != ""); err == nil || errors.Is(err, errUncertain) {
			result.Token = cmp.Or(last, result.Token)
		}
		if err != nil {
			return err
		}
	}
	if a.preliminary {
		w.rootAdded = len(p.added) > 0
		return nil
	}
	result.Users, result.Roles = len(p.added), len(p.roles)
	if !a.enabled && !state.AuthEnabled() && len(p.added) > 0 {
		p.notes = append(p.notes, errors.New("authentication is disabled, as it is in etcd, so the users have no "+
			`effect; "etcdctl auth enable" or "ledgerkv auth enable" enables it`))
	}
	for _, note := range p.notes {
		w.warn(note)
	}
	return nil
}

// protect returns the changes that make root an administrator with a token.
func protect(state *access.State, token string) (changes []access.Change) {
	if root := state.User(roles.Root); root != nil && !slices.Contains(root.Roles, access.AdminRole) {
		changes = append(changes, access.SetUser(access.User{
			Name: roles.Root, Roles: append(slices.Clone(root.Roles), access.AdminRole),
		}))
	}
	record := access.Token{Hash: access.HashToken(token), User: roles.Root, Created: time.Now()}
	return append(changes, access.SetToken(record))
}

// step makes one change of the access state, and repeats it while its outcome is unknown. That is
// safe, because it only sets records. enables is set if the change enables authentication.
func (s *accessStore) step(ctx context.Context, seen uint64, changes []access.Change, enables bool) (uint64, error) {
	version, err := s.change(ctx, seen, changes...)
	// Only disabling authentication keeps its version check, since an operator may have added a user.
	if enables || changes[0].Kind != kvop.AccessAuthDisabled {
		seen = 0
	}
	for first := err; errors.Is(err, errUncertain) && clock.Sleep(ctx, retryPause) == nil; {
		version, err = s.change(ctx, seen, changes...)
		if err != nil && !errors.Is(err, errUncertain) {
			return 0, first
		}
	}
	return version, err
}

// steps splits changes into as few calls as the store's limits allow.
func steps(changes []access.Change) (all [][]access.Change) {
	for len(changes) > 0 {
		n := 0
		for size := 0; n < min(len(changes), kvlimit.MaxAccessChanges); n++ {
			if size += len(changes[n].Name) + len(changes[n].Record); size > accessBytes && n > 0 {
				break
			}
		}
		all, changes = append(all, changes[:n]), changes[n:]
	}
	return all
}
