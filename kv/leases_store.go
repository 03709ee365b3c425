package kv

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/backup/revisions"
	"github.com/ledgerkv/ledgerkv/internal/api/limits/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/api/txscope"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
	"github.com/ledgerkv/ledgerkv/internal/serve/observe"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// PutWith is like [Store.Put], but takes options, such as a lease to attach the key to. It fails
// with an *InvalidError that wraps ErrLeaseNotFound if opts.Lease does not exist.
func (s *Store) PutWith(ctx context.Context, key, value []byte, opts PutOptions) (_ Revision, err error) {
	if opts == (PutOptions{}) {
		return s.Put(ctx, key, value)
	}
	var c call
	effects := s.beginChange(ctx, &c, rpc.VerbPut)
	defer s.end(&c, key, &err)
	s.sampleKey(&c, key, rpc.OneKey, true)
	if err := model.ValidateKey(key); err != nil {
		return 0, err
	}
	body := kvmachine.AppendSingle(nil, model.PutWith(key, value, opts))
	if err := s.checkEntrySize("value", len(body)); err != nil {
		return 0, err
	}
	result, err := s.propose(ctx, &c, body)
	if effects.Note(Revision(result.Value), err) {
		effects.AddPut(key, opts.Lease)
	}
	if err == nil {
		txscope.NotePut(ctx, s, Revision(result.Value), key, value)
	}
	return Revision(result.Value), err
}

// Grant creates a lease and returns its ID. The lease expires if it is not renewed
// ([Store.KeepAlive]) within ttl, and the keys attached to it are then deleted. ttl must be at
// least one second. A lease never expires early. It normally expires less than a second late. If the
// store can't commit writes for a while, expiry is postponed by about that long.
func (s *Store) Grant(ctx context.Context, ttl time.Duration) (LeaseID, error) {
	id := once.NewLeaseID()
	var earlier error // the error of the previous attempt, whose outcome is unknown
	for {
		err := s.GrantID(outcome.Resending(ctx), id, ttl)
		switch uncertain := errors.Is(err, ErrUncertain); {
		case err == nil || errors.Is(err, ErrLeaseExists): // only an earlier attempt can have granted it
			return id, nil
		case uncertain && ctx.Err() == nil:
			earlier = err
		case !uncertain && earlier != nil:
			return 0, fmt.Errorf("%w; the next attempt failed: %w", earlier, fault.Reason(err))
		default:
			return 0, err
		}
	}
}

// GrantID creates a lease like [Store.Grant], but uses the given ID, which must not be 0. It fails
// with an *InvalidError that wraps ErrLeaseExists if the ID is in use.
func (s *Store) GrantID(ctx context.Context, id LeaseID, ttl time.Duration) (err error) {
	var c call
	s.beginWrite(ctx, &c, rpc.VerbGrant)
	defer s.end(&c, nil, &err)
	defer func() {
		if err == nil {
			s.noteGranted(&c, id)
		}
	}()
	if err := errors.Join(session.ValidateLease(id), session.ValidateTTL(ttl)); err != nil {
		return err
	}
	grant := session.GrantOf(ctx)
	owner := grant.Owner
	if grant.Revival {
		_, err := s.propose(ctx, &c, kvmachine.AppendRevival(nil, id, ttl, owner))
		return err
	}
	if owner.User != "" {
		_, err := s.propose(ctx, &c, kvmachine.AppendOwnedGrant(nil, id, ttl, owner))
		return err
	}
	_, err = s.propose(ctx, &c, kvmachine.AppendGrant(nil, id, ttl))
	return err
}

// KeepAlive renews a lease for its full TTL. If the lease does not exist, KeepAlive fails with an
// *InvalidError that wraps ErrLeaseNotFound.
func (s *Store) KeepAlive(ctx context.Context, id LeaseID) error {
	missing, err := s.KeepAliveAll(ctx, id)
	if err == nil && len(missing) > 0 {
		err = session.LeaseNotFound(id)
	}
	return err
}

// KeepAliveAll renews up to 16,384 leases in a single write, and returns the IDs for
// which no lease exists.
func (s *Store) KeepAliveAll(ctx context.Context, ids ...LeaseID) (missing []LeaseID, err error) {
	var c call
	s.beginWrite(ctx, &c, rpc.VerbRenew)
	defer s.end(&c, nil, &err)
	if err := session.ValidateLeases(ids); err != nil {
		return nil, err
	}
	var result statemachine.Result
	// A renewal needs no session, which it would keep open on an idle follower.
	err = once.Repeat(ctx, func(ctx context.Context) (err error) {
		result, err = s.propose(ctx, &c, kvmachine.AppendRenew(nil, ids...))
		return err
	})
	missing, _ = result.Data.(kvmachine.MissingLeases)
	if err == nil { // This replica has applied the renewal.
		s.noteRenewed(&c, ids, missing, session.PlacesOf(ctx))
		revisions.Report(ctx, kvmachine.Gaps(s.replica.Current()))
	}
	return missing, err
}

// Revoke ends a lease and deletes the keys attached to it, all in a single revision. If the lease
// does not exist, Revoke fails with an *InvalidError that wraps ErrLeaseNotFound.
func (s *Store) Revoke(ctx context.Context, id LeaseID) (err error) {
	var c call
	effects := s.beginChange(ctx, &c, rpc.VerbRevoke)
	defer s.end(&c, nil, &err)
	if err := session.ValidateLease(id); err != nil {
		return err
	}
	result, err := s.propose(ctx, &c, kvmachine.AppendRevoke(nil, id))
	if effects.Note(Revision(result.Value), err) {
		effects.Changes = append(effects.Changes, observe.Change{Op: "revoke", Lease: id})
	}
	return err
}

// LeaseStatus returns the state of a lease, including its remaining TTL and the keys attached to
// it. If the lease does not exist, LeaseStatus fails with an *InvalidError that wraps
// ErrLeaseNotFound.
func (s *Store) LeaseStatus(ctx context.Context, id LeaseID) (_ LeaseStatus, err error) {
	var c call
	s.beginRead(ctx, &c, rpc.VerbLeases)
	defer s.end(&c, nil, &err)
	if err := errors.Join(session.ValidateLease(id), s.waitForReadLevelTimed(ctx, &c, Linearizable)); err != nil {
		return LeaseStatus{}, err
	}
	return read(ctx, c.hold, s.replica, func(m *kvmachine.Machine) (LeaseStatus, error) {
		if _, keys, keyBytes, err := kvmachine.LeaseSummary(m, id); err != nil || !c.hold.Charge(keys, keyBytes) {
			return LeaseStatus{}, err
		}
		return m.LeaseStatus(id)
	})
}

// Leases returns all leases, sorted by ID, without their keys.
func (s *Store) Leases(ctx context.Context) (_ []LeaseStatus, err error) {
	var c call
	s.beginRead(ctx, &c, rpc.VerbLeases)
	defer s.end(&c, nil, &err)
	if err := s.waitForReadLevelTimed(ctx, &c, Linearizable); err != nil {
		return nil, err
	}
	return budget.Load(ctx, c.hold, func() ([]LeaseStatus, error) {
		all, err := kvmachine.CurrentLeases(ctx, s.replica)
		c.hold.Charge(len(all), 0)
		return all, err
	})
}

const (
	// formatRetry is the pause between attempts while another change of the format or the members
	// is in progress, or nodes are not connected.
	formatRetry = 10 * time.Millisecond
	// connectTimeout is how long to wait for nodes to connect, as they may just have started.
	connectTimeout = 5 * time.Second
)
