package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/kvmachine"
	"github.com/ledgerkv/ledgerkv/internal/rights"
	"github.com/ledgerkv/ledgerkv/internal/wire/rpc"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// access gives the access state of a store.
func (h handler) access(ctx context.Context, g *served) (rpc.Message, error) {
	state, err := g.Store.Access(ctx)
	if err != nil {
		return nil, err
	}
	uses, err := g.Store.QuotaUse(ctx)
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

// changeAccess changes the access state of a store. Users are those of one store alone.
func (h handler) changeAccess(ctx context.Context, g *served, call *rpc.Call) (rpc.Message, error) {
	var args rpc.ChangeAccessArgs
	if err := call.Decode(&args); err != nil {
		return nil, err
	}
	changes := make([]access.Change, len(args.Changes))
	for i, c := range args.Changes {
		changes[i] = accessChange(c)
		if users := h.users.Load().Name; changes[i].Kind != access.KindQuota && users != g.Name {
			return nil, rpc.BadRequest("group", "expected %s, which has the users of all groups, found %s", users, g.Name)
		}
	}
	if err := h.checkFirstUser(call, changes); err != nil {
		return nil, err
	}
	version, err := g.Store.ChangeAccess(ctx, args.Seen, changes...)
	return &rpc.ChangeAccessResult{Version: version}, err
}

func accessChange(r rpc.AccessRecord) access.Change {
	if r.Removed {
		r.Record = nil
	}
	return access.Change{Kind: access.Kind(r.Kind), Name: string(r.Name), Record: r.Record}
}

// checkFirstUser refuses a first user as who nobody could get in.
func (h handler) checkFirstUser(call *rpc.Call, changes []access.Change) error {
	state := h.accessState()
	if state == nil || state.Closed() {
		return nil
	}
	next, _, err := state.Apply(changes)
	if err != nil || !next.Closed() {
		return nil // ChangeAccess says what is wrong
	}
	isAdmin := func(u *access.Subject) bool { return u != nil && u.Has(access.Admin, "") }
	if isAdmin(next.User(call.Credentials().Name)) {
		return nil
	}
	for _, t := range next.Tokens() {
		if isAdmin(next.User(t.User)) {
			return nil
		}
	}
	return rpc.BadRequest("user", "expected the first user to have a token, or to be the one of this certificate (%q): nobody could get in any more", call.Credentials().Name)
}

// throttle refuses a request that is over the rate of a quota.
func (h handler) throttle(r *rights.Request) error {
	g := h.group(r.Group)
	if g == nil || g.Store == nil || g.opening() {
		return nil
	}
	quotas := kvmachine.AccessOf(g.Group.Group).Quotas()
	var needs []rights.Need
	var touched []*access.Quota
	for i := range quotas {
		q := &quotas[i]
		if q.Rate == 0 {
			continue
		}
		if needs == nil {
			var err error
			if needs, err = r.Needs(); err != nil {
				return nil // the verb says what is wrong
			}
		}
		if slices.ContainsFunc(needs, func(n rights.Need) bool { return n.Touches(q.Prefix) }) {
			touched = append(touched, q)
		}
	}
	if len(touched) == 0 {
		return nil
	}
	if q := h.rates.take(g.Name, touched, time.Now()); q != nil {
		return &rpc.Error{Code: rpc.CodeBusy, Message: fmt.Sprintf("the quota of %q allows %d requests a second on each node", q.Prefix, q.Rate)}
	}
	return nil
}
