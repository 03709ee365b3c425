package client

import (
	"context"
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/once"
	"github.com/ledgerkv/ledgerkv/internal/wire/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// PutWith is Put with options. It fails with ErrLeaseNotFound (*InvalidError) if the lease does not
// exist.
func (c *Client) PutWith(ctx context.Context, key, value []byte, opts PutOptions) (Revision, error) {
	if err := model.ValidateKey(key); err != nil {
		return 0, err
	}
	if err := checkSize("value", model.MaxValueBytes, len(value)); err != nil {
		return 0, err
	}
	var result rpc.PutResult
	err := c.do(ctx, newRequest(c.opts.Group, rpc.VerbPut, &rpc.PutArgs{Key: key, Value: value, Lease: uint64(opts.Lease)}, &result))
	return Revision(result.Revision), err
}

// Grant makes a lease and gives its id. It lasts for ttl, at least a second, from its last renewal
// (KeepAlive); then it is gone, with the keys that were put with it. It ends no earlier, and less
// than a second later, but time in which the store can't commit doesn't count.
func (c *Client) Grant(ctx context.Context, ttl time.Duration) (LeaseID, error) {
	id := once.NewLeaseID()
	if err := c.grant(ctx, id, ttl, true); err != nil && !errors.Is(err, ErrLeaseExists) { // only an attempt of this call can have granted it
		return 0, err
	}
	return id, nil
}

// GrantID is Grant with an id of the caller's choice, not 0. It fails with ErrLeaseExists
// (*InvalidError) if there is such a lease.
func (c *Client) GrantID(ctx context.Context, id LeaseID, ttl time.Duration) error {
	return c.grant(ctx, id, ttl, false)
}

func (c *Client) grant(ctx context.Context, id LeaseID, ttl time.Duration, repeatable bool) error {
	if err := errors.Join(model.ValidateLease(id), model.ValidateTTL(ttl)); err != nil {
		return err
	}
	r := newRequest(c.opts.Group, rpc.VerbGrant, &rpc.GrantArgs{Lease: uint64(id), TTL: ttl}, &rpc.Empty{})
	r.Repeatable = repeatable
	return c.do(ctx, r)
}

// KeepAlive gives a lease its whole TTL again, counted from this call. It fails with
// ErrLeaseNotFound (*InvalidError).
func (c *Client) KeepAlive(ctx context.Context, id LeaseID) error {
	missing, err := c.KeepAliveAll(ctx, id)
	if err == nil && len(missing) > 0 {
		err = model.NoLease(id)
	}
	return err
}

// KeepAliveAll is KeepAlive for up to model.MaxRenewals leases in one step. It gives those that do
// not exist.
func (c *Client) KeepAliveAll(ctx context.Context, ids ...LeaseID) (missing []LeaseID, err error) {
	if err := model.ValidateLeases(ids); err != nil {
		return nil, err
	}
	args, result := &rpc.RenewArgs{Leases: make([]rpc.LeaseID, len(ids))}, rpc.RenewResult{}
	for i, id := range ids {
		args.Leases[i].ID = uint64(id)
	}
	r := newRequest(c.opts.Group, rpc.VerbRenew, args, &result)
	r.Repeatable = true
	err = c.do(ctx, r)
	for _, l := range result.Missing {
		missing = append(missing, LeaseID(l.ID))
	}
	return missing, err
}

// Revoke ends a lease and deletes its keys, at one revision. It fails with ErrLeaseNotFound
// (*InvalidError).
func (c *Client) Revoke(ctx context.Context, id LeaseID) error {
	if err := model.ValidateLease(id); err != nil {
		return err
	}
	return c.do(ctx, newRequest(c.opts.Group, rpc.VerbRevoke, &rpc.RevokeArgs{Lease: uint64(id)}, &rpc.Empty{}))
}

// LeaseStatus gives a lease with what is left of its TTL and its keys. It fails with
// ErrLeaseNotFound (*InvalidError).
func (c *Client) LeaseStatus(ctx context.Context, id LeaseID) (LeaseStatus, error) {
	if err := model.ValidateLease(id); err != nil {
		return LeaseStatus{}, err
	}
	list, err := c.leases(ctx, id)
	if err != nil || len(list) == 0 {
		return LeaseStatus{}, err
	}
	return list[0], nil
}

// Leases gives all leases in order of their ids, without their keys.
func (c *Client) Leases(ctx context.Context) ([]LeaseStatus, error) { return c.leases(ctx, 0) }

func (c *Client) leases(ctx context.Context, id LeaseID) ([]LeaseStatus, error) {
	var result rpc.LeasesResult
	err := c.do(ctx, c.newRead(Linearizable, rpc.VerbLeases, &rpc.LeasesArgs{Lease: uint64(id)}, &result))
	list := make([]LeaseStatus, len(result.Leases))
	for i, l := range result.Leases {
		list[i] = LeaseStatus{ID: LeaseID(l.ID), TTL: l.TTL, Left: l.Left}
		for _, k := range l.Keys {
			list[i].Keys = append(list[i].Keys, k.Key)
		}
	}
	return list, err
}
