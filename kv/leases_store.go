package kv

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/budget"
	"github.com/ledgerkv/ledgerkv/internal/api/leaseargs"
	"github.com/ledgerkv/ledgerkv/internal/api/once"
	"github.com/ledgerkv/ledgerkv/internal/api/revisions"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
	"github.com/ledgerkv/ledgerkv/internal/serve/observe"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/internal/store/leaderwait"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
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
	if errors.Is(err, ErrUnsupported) { // format 1 has no leases
		err = leaseargs.NotFound(opts.Lease)
	}
	return Revision(result.Value), err
}

// Grant creates a lease and returns its ID. The lease expires if it is not renewed
// ([Store.KeepAlive]) within ttl, and the keys attached to it are then deleted. ttl must be at
// least one second. A lease never expires early from entry format 8 on. It normally expires less than
// a second late. If the store can't commit writes for a while, expiry is postponed by about that
// long.
//
// Leases need version 2 or later of the store's log entry format. Grant raises the format if
// necessary; see [Store.RaiseFormat]. If raising the format fails because a member is unreachable
// or runs too old a release, Grant returns a *node.FormatRefusedError that names the member.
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
	if err := errors.Join(leaseargs.Validate(id), model.ValidateTTL(ttl)); err != nil {
		return err
	}
	// Recording an owner raises the format only if the owner has a lease limit, so that a cluster
	// that merely grants leases can still be downgraded.
	grant := session.GrantOf(ctx)
	owner := grant.Owner
	format := uint32(kvmachine.FormatLeases)
	if owner.MaxLeases > 0 {
		format = kvmachine.FormatOwners
	}
	if err := s.raiseFormat(ctx, format); err != nil {
		return err
	}
	if grant.Revival && s.group.Format() >= kvmachine.FormatExactLeases {
		_, err := s.propose(ctx, &c, kvmachine.AppendRevival(nil, id, ttl, owner))
		return err
	}
	if owner.User != "" && (owner.MaxLeases > 0 || s.group.Format() >= kvmachine.FormatOwners) {
		_, err := s.propose(ctx, &c, kvmachine.AppendOwnedGrant(nil, id, ttl, owner))
		if owner.MaxLeases > 0 || !errors.Is(err, ErrUnsupported) { // else the raise was not committed
			return err
		}
	}
	_, err = s.propose(ctx, &c, kvmachine.AppendGrant(nil, id, ttl))
	return err
}

// KeepAlive renews a lease for its full TTL. If the lease does not exist, KeepAlive fails with an
// *InvalidError that wraps ErrLeaseNotFound.
func (s *Store) KeepAlive(ctx context.Context, id LeaseID) error {
	missing, err := s.KeepAliveAll(ctx, id)
	if err == nil && len(missing) > 0 {
		err = leaseargs.NotFound(id)
	}
	return err
}

// KeepAliveAll renews up to model.MaxRenewals leases in a single write, and returns the IDs for
// which no lease exists.
func (s *Store) KeepAliveAll(ctx context.Context, ids ...LeaseID) (missing []LeaseID, err error) {
	var c call
	s.beginWrite(ctx, &c, rpc.VerbRenew)
	defer s.end(&c, nil, &err)
	if err := leaseargs.ValidateAll(ids); err != nil {
		return nil, err
	}
	var result statemachine.Result
	// A renewal needs no session, which it would keep open on an idle follower.
	err = once.Repeat(ctx, func(ctx context.Context) (err error) {
		result, err = s.propose(ctx, &c, kvmachine.AppendRenew(nil, ids...))
		return err
	})
	if errors.Is(err, ErrUnsupported) { // format 1 has no leases
		return slices.Clone(ids), nil
	}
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
	if err := leaseargs.Validate(id); err != nil {
		return err
	}
	result, err := s.propose(ctx, &c, kvmachine.AppendRevoke(nil, id))
	if effects.Note(Revision(result.Value), err) {
		effects.Changes = append(effects.Changes, observe.Change{Op: "revoke", Lease: id})
	}
	if errors.Is(err, ErrUnsupported) {
		err = leaseargs.NotFound(id)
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
	if err := errors.Join(leaseargs.Validate(id), s.waitForReadLevelTimed(ctx, &c, Linearizable)); err != nil {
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

// RaiseFormat raises the store's entry format. The entry format is a version number that determines
// which kinds of entries the store's Raft log may hold (docs/operations/upgrading.md). It does nothing if the
// given format or a higher one is already active. It returns a *node.FormatRefusedError if it can't
// activate the format because a member is unreachable or runs too old a release.
func (s *Store) RaiseFormat(ctx context.Context, format uint32) error {
	if s.group.Format() >= format {
		return nil
	}
	return s.host.administer(ctx, rpc.VerbFormat, s.group.Name(), fmt.Sprintf("to %d", format), func() error {
		return s.raiseFormat(ctx, format)
	})
}

// raiseFormat activates an entry format, unless it is active.
func (s *Store) raiseFormat(ctx context.Context, format uint32) error {
	return s.raiseFormatWithin(ctx, format, connectTimeout)
}

// raiseFormatWithin waits for missing members no longer than timeout.
func (s *Store) raiseFormatWithin(ctx context.Context, format uint32, timeout time.Duration) error {
	if s.group.Format() >= format {
		return nil
	}
	return once.Repeat(ctx, func(ctx context.Context) error { return s.tryRaiseFormat(ctx, format, timeout) })
}

// tryRaiseFormat asks for a format until a leader has taken the request or refused it.
func (s *Store) tryRaiseFormat(ctx context.Context, format uint32, timeout time.Duration) error {
	began := time.Now()
	for role := (node.RoleState{}); s.group.Format() < format; {
		_, err := s.group.RaiseFormat(ctx, format)
		refused, _ := errors.AsType[*node.FormatRefusedError](err)
		switch {
		case err == nil, refused != nil && refused.InForce >= format: // the leader may know more than this replica
			return nil
		case isLeaderUnknown(err):
			if role, err = leaderwait.Await(ctx, s.group, role.Seq); err != nil {
				return err
			}
		case ctx.Err() == nil && (errors.Is(err, raft.ErrConfigurationPending) ||
			(isNotConnected(err) && time.Since(began) < timeout)):
			_ = clock.Sleep(ctx, formatRetry)
		default:
			return err
		}
	}
	return nil
}

// isNotConnected reports whether a format was not raised because this node is not connected to
// the leader, or the leader is not connected to a member.
func isNotConnected(err error) bool {
	var elsewhere *node.NotLeaderError
	var refused *node.FormatRefusedError
	if errors.As(err, &refused) {
		tooOld := func(l node.Laggard) bool { return l.Knows > 0 }
		return len(refused.Laggards) > 0 && !slices.ContainsFunc(refused.Laggards, tooOld)
	}
	return errors.As(err, &elsewhere) && !errors.Is(err, ErrUncertain)
}
