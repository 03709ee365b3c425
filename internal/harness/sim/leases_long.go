package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	longLease = 9
	longTTL   = 30 * 24 * time.Hour
	// longIdle is how long the store is left idle with the long lease.
	longIdle = 6 * time.Second
)

// checkLongLease checks that a long lease causes few entries, and that the pauses between them count
// against it, but not against a lease that is granted in one. All nodes must be healthy.
func (w *World) checkLongLease(hosts []*host) error {
	converged := func() bool { return w.converged(hosts) }
	if err := w.run("convergence before a long lease", leaderWithin+convergeWithin, converged); err != nil {
		return err
	}
	asked := w.Now()
	if err := w.grantLease(hosts, longLease, longTTL); err != nil {
		return err
	}
	granted := w.Now()
	if l := w.leader(hosts, kvAt); l != nil {
		if err := w.checkPauses(hosts, l, asked, granted); err != nil {
			return err
		}
	}
	if err := w.checkQuietBetweenRenewals(hosts); err != nil {
		return err
	}
	revoke := &ownRequest{world: w, group: kvAt}
	return w.run("the revocation of the long lease", servedWithin, func() bool {
		gone := w.leaseGone(hosts, longLease)
		if l := w.leader(hosts, kvAt); l != nil && !revoke.asked() && !gone {
			revoke.op = w.clients[0].revoke(longLease)
			revoke.op.verb = 0 // Like the grant, it does not come through the client port.
			revoke.submit(l)
		}
		return (!revoke.asked() || revoke.poll()) && gone
	})
}

// checkPauses leaves the store idle, and then lets a short lease expire. The long lease was granted
// between asked and granted.
func (w *World) checkPauses(hosts []*host, l *host, asked, granted time.Duration) error {
	group := l.groups[kvAt]
	term := group.Role().Term
	first := group.Applied()
	if err := w.run("an idle period", 2*longIdle, func() bool { return w.Now() >= granted+longIdle }); err != nil {
		return err
	}
	entries := int(group.Applied() - first)
	if w.streams != nil { // A snapshot can start a move, which has nothing to do with the lease.
		entries -= w.streams.log.countMoves(first, group.Applied())
	}
	if err := w.outliveTTL(hosts, longLease+1, kvlimit.MinLeaseTTL); err != nil {
		return err
	}
	if w.leader(hosts, kvAt) != l || l.groups[kvAt].Role().Term != term {
		return nil // An election adds entries, and its time need not count.
	}
	if most := int(longIdle/kvmachine.ClockInterval) * 2 / 3; entries > most {
		return fmt.Errorf("leases: an idle store with a lease of %v applied %d entries in %v; expected %d at most",
			longTTL, entries, longIdle, most)
	}
	m, _ := l.store()
	status, err := m.LeaseStatus(longLease)
	if err != nil {
		return fmt.Errorf("leases: the lease of %v is gone: %w", longTTL, err)
	}
	spent := longTTL - status.Left
	if trueTime(spent, max(slices.Max(w.Plan.Skew), 0)) > w.Now()-asked ||
		trueTime(spent, min(slices.Min(w.Plan.Skew), 0)) < w.Now()-granted-endsWithin {
		return fmt.Errorf("leases: a long lease has spent %v of its TTL in %v", spent, w.Now()-granted)
	}
	return nil
}

// checkQuietBetweenRenewals renews the long lease more often than QuietAfter, and checks that the group
// becomes quiet nevertheless.
func (w *World) checkQuietBetweenRenewals(hosts []*host) error {
	if w.Plan.Quiet < time.Second || !w.allMembersHealthy() { // A shorter silence could not be observed.
		return nil
	}
	period := w.Plan.Quiet * 9 / 10
	for end := w.Now() + silentWithin + w.Plan.Quiet; w.Now() < end; {
		due := w.Now() + period
		if err := w.serveLeaseEntry(hosts, kvmachine.AppendRenew(nil, longLease)); err != nil {
			return err
		}
		if err := w.run("the next renewal", 2*period, func() bool { return w.Now() >= due }); err != nil {
			return err
		}
		if w.silent(kvAt) {
			return nil
		}
	}
	return fmt.Errorf("leases: a store that only renews a lease every %v has not become quiet", period)
}

// outliveTTL grants a lease, and checks that it expires after its TTL.
func (w *World) outliveTTL(hosts []*host, id model.LeaseID, ttl time.Duration) error {
	asked := w.Now()
	if err := w.grantLease(hosts, id, ttl); err != nil {
		return err
	}
	within := leaderWithin + trueTime(ttl, min(slices.Min(w.Plan.Skew), 0)) + endsWithin
	if err := w.run("an expiry after a pause", within, func() bool { return w.leaseGone(hosts, id) }); err != nil {
		return err
	}
	if lived := w.Now() - asked; lived < trueTime(ttl, max(slices.Max(w.Plan.Skew), 0))-3*time.Millisecond {
		return fmt.Errorf("leases: a lease of %v that was granted in a pause lived for %v", ttl, lived)
	}
	return nil
}
