package server

import (
	"context"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/service"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// readAccess returns the access state of a store.
func readAccess(ctx context.Context, store *kv.Store) (rpc.Message, error) {
	state, err := store.Access(ctx)
	if err != nil {
		return nil, err
	}
	uses, err := store.QuotaUse(ctx)
	if err != nil {
		return nil, err
	}
	out := &rpc.AccessResult{Version: state.Version}
	for _, c := range state.Records() {
		out.Records = append(out.Records, rpc.AccessRecord{Kind: uint8(c.Kind), Name: []byte(c.Name), Record: c.Record})
	}
	for _, u := range uses {
		out.Uses = append(out.Uses, rpc.QuotaUse{Prefix: u.Prefix, Bytes: u.Bytes, Keys: u.Keys})
	}
	return out, nil
}

// changeAccess changes the access state of a store. Only one store has users.
func (h handler) changeAccess(
	ctx context.Context, r *service.Request, g service.Group, args *rpc.ChangeAccessArgs,
) (rpc.Message, error) {
	changes := make([]access.Change, len(args.Changes))
	for i, c := range args.Changes {
		changes[i] = access.Change{Kind: access.Kind(c.Kind), Name: string(c.Name)}
		if !c.Removed {
			changes[i].Record = c.Record
		}
		if changes[i].Kind != kvop.AccessQuota && !r.Users {
			users := h.svc.Users().Name
			if !h.svc.Sight(r.Who).Names(users) {
				users = "another store"
			}
			return nil, rpc.BadRequest(rpc.FieldGroup, "expected %s, which has the users of all groups, found %s",
				users, g.Name)
		}
	}
	if err := checkFirstUser(h.svc.AccessState(), r.Who.Name, changes); err != nil {
		return nil, err
	}
	version, err := r.ChangeAccess(ctx, g, args.Seen, changes)
	return &rpc.ChangeAccessResult{Version: version}, err
}

// checkFirstUser refuses to enable authentication if no administrator could log in afterwards.
// certified is the name in the caller's certificate.
func checkFirstUser(state *access.State, certified string, changes []access.Change) error {
	if state == nil || state.AuthEnabled() {
		return nil
	}
	next, _, err := state.Apply(changes)
	if err != nil || !next.AuthEnabled() {
		return nil // ChangeAccess reports the error
	}
	isAdmin := func(u *access.Subject) bool { return u != nil && u.Has(access.Admin, "") }
	if isAdmin(next.User(certified)) {
		return nil
	}
	for _, t := range next.Tokens() {
		if isAdmin(next.User(t.User)) && !kvop.Expired(t, time.Now()) {
			return nil
		}
	}
	return rpc.BadRequest("user",
		"expected the first user to have an unexpired token, or to match this certificate (%q): "+
			"otherwise no client could log in", certified)
}
