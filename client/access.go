package client

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// Access returns the store's access state: its users, roles, tokens and quotas. It also returns the
// current usage of each quota that limits bytes or keys.
func (c *Client) Access(ctx context.Context) (*access.State, []access.Use, error) {
	var result rpc.AccessResult
	if err := c.do(ctx, c.newRead(Linearizable, rpc.VerbAccess, &rpc.AccessArgs{}, &result)); err != nil {
		return nil, nil, err
	}
	var records []access.Change
	for _, r := range append(result.Records, result.Newer...) {
		records = append(records, access.Change{Kind: access.Kind(r.Kind), Name: string(r.Name), Record: r.Record})
	}
	state, err := kvop.LoadAccess(result.Version, records)
	if err != nil {
		return nil, nil, err
	}
	var uses []access.Use
	for _, u := range result.Uses {
		for _, q := range state.Quotas() {
			if string(q.Prefix) == string(u.Prefix) {
				uses = append(uses, access.Use{Quota: q, Bytes: u.Bytes, Keys: u.Keys})
			}
		}
	}
	return state, uses, nil
}

// ChangeAccess atomically changes users, roles, tokens and quotas, and returns the new version of
// the access state (see [Client.Access]). To make the change conditional, pass the Version that you
// last read as the argument "seen". For an unconditional change, pass 0. If "seen" is neither 0 nor
// the current version, ChangeAccess does nothing and returns ErrAccessChanged. The users, roles and
// tokens of the whole cluster are kept in one store, normally "kv". Most programs should use [Client.UpdateAccess].
//
// If the client logs in with a token and has no certificate, a change that leaves no administrator with a valid
// token or password fails with an *InvalidError. So does removing the last user, unless the changes include
// [access.DisableAuth], and enabling authentication while a member can't be reached, unless they include [access.Force].
func (c *Client) ChangeAccess(ctx context.Context, seen uint64, changes ...access.Change) (version uint64, err error) {
	if err := c.checkAdminRemains(ctx, seen, changes); err != nil {
		return 0, err
	}
	if login := session.LoginOf(ctx); login != nil {
		c.useLogin(login)
		login.End = func() { c.useLogin(nil) }
	}
	args := &rpc.ChangeAccessArgs{Seen: seen, Changes: make([]rpc.AccessRecord, len(changes))}
	for i, change := range changes {
		args.Changes[i] = rpc.AccessRecord{
			Kind: uint8(change.Kind), Name: []byte(change.Name), Record: change.Record,
			Removed: change.Record == nil,
		}
	}
	var result rpc.ChangeAccessResult
	err = c.do(ctx, newRequest(c.opts.Group, rpc.VerbChangeAccess, args, &result))
	return result.Version, err
}

// AwaitAuth waits until every member of the cluster requires authentication, or until ctx is done. It returns the
// names of the members that have not confirmed it, and so may still serve any client. Call [Client.Status]
// before you enable authentication, and pass its result: the client needs no credentials then.
//
// AwaitAuth asks a member that the cluster has recorded as absent, but does not wait for it to return.
func (c *Client) AwaitAuth(ctx context.Context, before []NodeStatus) (unconfirmed []string) {
	endpoints := map[string]string{} // of the unconfirmed members
	for _, n := range before {
		for _, g := range n.Groups {
			for _, m := range g.Members {
				endpoints[m.ID] = m.Client
			}
		}
	}
	absent := map[string]string{}
	for _, n := range before {
		if _, member := endpoints[n.ID]; member {
			endpoints[n.ID] = n.Endpoint
		}
		maps.Copy(absent, n.absentMembers())
	}
	for {
		nodes, _ := c.status(ctx, absent) // Each node has its own error.
		for _, n := range nodes {
			answer, refused := errors.AsType[*rpc.Error](n.Err)
			if n.Report.Auth || (refused && answer.Code == rpc.CodeDenied) {
				maps.DeleteFunc(endpoints, func(id, endpoint string) bool { return id == n.ID || endpoint == n.Endpoint })
			}
		}
		// An absent member stays in the result, because it may only be cut off, and still serve clients.
		unconfirmed = slices.Sorted(maps.Keys(endpoints))
		awaited := slices.ContainsFunc(unconfirmed, func(id string) bool {
			_, is := absent[id]
			return !is
		})
		if !awaited || clock.Sleep(ctx, 100*time.Millisecond) != nil {
			return unconfirmed
		}
	}
}

// checkAdminRemains refuses changes that would lock out all administrators, if tokens may be the only way to log in.
func (c *Client) checkAdminRemains(ctx context.Context, seen uint64, changes []access.Change) error {
	if c.opts.Token == "" || c.opts.TLS.Name() != "" {
		return nil
	}
	state, _, err := c.Access(ctx)
	if errors.Is(err, ErrDenied) {
		return nil // The node refuses the change too, and audits that.
	}
	if err != nil || !state.AuthEnabled() || (seen != 0 && seen != state.Version) {
		return err
	}
	next, _, err := state.Apply(changes)
	if err != nil || !next.AuthEnabled() {
		return nil // The node reports invalid changes.
	}
	for _, t := range next.Tokens() {
		if next.User(t.User).Has(access.Admin, "") && !kvop.Expired(t, time.Now()) {
			return nil
		}
	}
	return &InvalidError{Field: "access", Problem: "no administrator would have a token, so rights could no longer " +
		"be changed; create one first: ledgerkv token create NAME"}
}

// useLogin makes further requests use a temporary token, or with nil the client's own credentials.
func (c *Client) useLogin(login *session.Login) {
	if c.login.Swap(login) == login {
		return
	}
	for _, e := range c.known() {
		if conn := e.usable(); conn != nil {
			conn.Drain()
		}
	}
}
