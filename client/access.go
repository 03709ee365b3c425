package client

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/wire/rpc"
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
	state, err := access.Load(result.Version, records)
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
// tokens of the whole cluster are kept in one store, normally "kv".
func (c *Client) ChangeAccess(ctx context.Context, seen uint64, changes ...access.Change) (version uint64, err error) {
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
func (c *Client) AwaitAuth(ctx context.Context, before []NodeStatus) (unconfirmed []string) {
	endpoints := map[string]string{} // of the unconfirmed members
	for _, n := range before {
		for _, g := range n.Groups {
			for _, m := range g.Members {
				endpoints[m.ID] = m.Client
			}
		}
	}
	for _, n := range before {
		if _, member := endpoints[n.ID]; member {
			endpoints[n.ID] = n.Endpoint
		}
	}
	for {
		nodes, _ := c.Status(ctx) // Each node has its own error.
		for _, n := range nodes {
			answer, refused := errors.AsType[*rpc.Error](n.Err)
			if n.Report.Auth || refused && answer.Code == rpc.CodeDenied {
				maps.DeleteFunc(endpoints, func(id, endpoint string) bool { return id == n.ID || endpoint == n.Endpoint })
			}
		}
		if len(endpoints) == 0 {
			return nil
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return slices.Sorted(maps.Keys(endpoints))
		}
	}
}
