package client

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/backup/revisions"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/inspect"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// PutWith is Put with options. It fails with an *InvalidError that wraps ErrLeaseNotFound if the
// lease opts.Lease does not exist.
func (c *Client) PutWith(ctx context.Context, key, value []byte, opts PutOptions) (model.Revision, error) {
	if err := model.ValidateKey(key); err != nil {
		return 0, err
	}
	if err := checkSize("value", kvlimit.MaxValueBytes, len(value)); err != nil {
		return 0, err
	}
	var result rpc.PutResult
	err := c.do(ctx, newRequest(c.opts.Group, rpc.VerbPut,
		&rpc.PutArgs{Key: key, Value: value, Lease: uint64(opts.Lease)}, &result))
	if err == nil {
		txscope.NotePut(ctx, c, model.Revision(result.Revision), key, value)
	}
	return model.Revision(result.Revision), err
}

// Grant creates a lease and returns its ID. The lease expires once ttl has passed without a renewal
// ([Client.KeepAlive]). The keys attached to the lease are then deleted. ttl must be at least one
// second. A lease never expires early. It normally expires less than a second late. Expiry is
// delayed further while the store cannot commit writes.
func (c *Client) Grant(ctx context.Context, ttl time.Duration) (model.LeaseID, error) {
	id := once.NewLeaseID()
	// With ErrLeaseExists, only an earlier attempt of this call can have granted the lease.
	if err := c.grant(ctx, id, ttl, true); err != nil && !errors.Is(err, ErrLeaseExists) {
		return 0, err
	}
	return id, nil
}

// GrantID is like Grant, but uses the given ID, which must not be 0. It fails with an *InvalidError
// that wraps ErrLeaseExists if the ID is in use.
func (c *Client) GrantID(ctx context.Context, id model.LeaseID, ttl time.Duration) error {
	return c.grant(ctx, id, ttl, false)
}

func (c *Client) grant(ctx context.Context, id model.LeaseID, ttl time.Duration, repeatable bool) error {
	if err := errors.Join(session.ValidateLease(id), session.ValidateTTL(ttl)); err != nil {
		return err
	}
	g := session.GrantOf(ctx)
	args := &rpc.GrantArgs{
		Lease: uint64(id), TTL: ttl, HasOwner: g.HasOwner, Owner: g.Owner.User, Revival: g.Revival, Optional: g.Optional,
	}
	r := newRequest(c.opts.Group, rpc.VerbGrant, args, &rpc.Empty{})
	r.Repeatable = repeatable
	err := c.do(ctx, r)
	refusal, _ := err.(*InvalidError) // not one inside ErrUncertain
	lacksRoom := refusal != nil && errors.Is(refusal, model.ErrQuota) && refusal.Field != once.MemoryField
	// A session would answer a second attempt with the refusal that it has kept.
	if lacksRoom && !g.Optional && session.Of(ctx).ID == 0 && c.handles.FreeLeases(ctx, c.opts.Group) {
		return c.do(ctx, r)
	}
	return err
}

// KeepAlive renews a lease for its full TTL, counted from this call. If the lease does not exist,
// KeepAlive fails with an *InvalidError that wraps ErrLeaseNotFound.
func (c *Client) KeepAlive(ctx context.Context, id model.LeaseID) error {
	missing, err := c.KeepAliveAll(ctx, id)
	if err == nil && len(missing) > 0 {
		err = session.LeaseNotFound(id)
	}
	return err
}

// KeepAliveAll renews up to 16,384 leases in one request, and returns the IDs of those
// that do not exist.
func (c *Client) KeepAliveAll(ctx context.Context, ids ...model.LeaseID) (missing []model.LeaseID, err error) {
	if err := session.ValidateLeases(ids); err != nil {
		return nil, err
	}
	args, result := &rpc.RenewArgs{Leases: make([]rpc.LeaseID, len(ids))}, rpc.RenewResult{}
	for i, id := range ids {
		args.Leases[i].ID = uint64(id)
	}
	args.Places = inspect.EncodePlaces(session.PlacesOf(ctx))
	r := newRequest(c.opts.Group, rpc.VerbRenew, args, &result)
	r.Repeatable = true
	err = c.do(ctx, r)
	for _, l := range result.Missing {
		missing = append(missing, model.LeaseID(l.ID))
	}
	var gaps revisions.Gaps
	for _, gap := range result.Gaps {
		gaps = append(gaps, revisions.Gap{Last: model.Revision(gap.Last), Floor: model.Revision(gap.Floor)})
	}
	revisions.Report(ctx, gaps)
	return missing, err
}

// Revoke ends a lease and deletes its keys, at one revision. If the lease does not exist, Revoke
// fails with an *InvalidError that wraps ErrLeaseNotFound.
func (c *Client) Revoke(ctx context.Context, id model.LeaseID) error {
	if err := session.ValidateLease(id); err != nil {
		return err
	}
	return c.do(ctx, newRequest(c.opts.Group, rpc.VerbRevoke, &rpc.RevokeArgs{Lease: uint64(id)}, &rpc.Empty{}))
}

// LeaseStatus returns a lease with its remaining TTL and its keys. If the lease does not exist,
// LeaseStatus fails with an *InvalidError that wraps ErrLeaseNotFound. More than 32,768 keys or 8 MiB
// are read in pages, so keys that are attached or deleted during the call may or may not be listed.
func (c *Client) LeaseStatus(ctx context.Context, id model.LeaseID) (model.LeaseStatus, error) {
	if err := session.ValidateLease(id); err != nil {
		return model.LeaseStatus{}, err
	}
	list, err := c.leases(ctx, id, Linearizable)
	if err != nil || len(list) == 0 {
		return model.LeaseStatus{}, err
	}
	return list[0], nil
}

// Leases returns the store's leases, sorted by ID, without their keys. A user who may read the
// whole store, or write the whole store, sees all leases. Other users see the leases that they own.
// They also see a lease that has no owner if they may write one of its keys. More than 32,768
// leases are read in pages, so those that begin or end during the call may or may not be listed.
func (c *Client) Leases(ctx context.Context) ([]model.LeaseStatus, error) {
	return c.leases(ctx, 0, Linearizable)
}

// LeasesAt is like Leases, but reads at the given [ReadLevel].
func (c *Client) LeasesAt(ctx context.Context, level ReadLevel) ([]model.LeaseStatus, error) {
	if err := level.Validate(); err != nil {
		return nil, err
	}
	return c.leases(ctx, 0, level)
}

// leases reads all pages of a lease's keys or, if id is 0, of the list of leases.
func (c *Client) leases(ctx context.Context, id model.LeaseID, level ReadLevel) ([]model.LeaseStatus, error) {
	list := []model.LeaseStatus{}
	args := rpc.LeasesArgs{Lease: uint64(id), ReadLevel: level, Paged: true}
	for {
		var page rpc.LeasesResult
		if err := c.do(ctx, c.newRead(level, rpc.VerbLeases, new(args), &page)); err != nil {
			return nil, err
		}
		if id != 0 && len(list) > 0 && len(page.Leases) > 0 {
			list[0].Keys = appendKeysFrom(list[0].Keys, page.Leases[0].Keys, args.From)
		}
		for _, l := range page.Leases {
			if l.ID > args.After { // A further page of keys repeats its lease.
				status := model.LeaseStatus{ID: model.LeaseID(l.ID), TTL: l.TTL, Left: l.Left, Owner: l.Owner}
				status.Keys = appendKeysFrom(nil, l.Keys, nil)
				list = append(list, status)
			}
		}
		if !page.More || len(list) == 0 {
			return list, nil
		}
		last := list[len(list)-1]
		args.After = uint64(last.ID)
		if len(last.Keys) > 0 {
			args.From = append(bytes.Clone(last.Keys[len(last.Keys)-1]), 0)
		}
	}
}

// appendKeysFrom appends the keys that are not below from.
func appendKeysFrom(keys [][]byte, page []rpc.LeaseKey, from []byte) [][]byte {
	for _, k := range page {
		if bytes.Compare(k.Key, from) >= 0 {
			keys = append(keys, k.Key)
		}
	}
	return keys
}
