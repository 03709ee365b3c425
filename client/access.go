package client

import (
	"context"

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
