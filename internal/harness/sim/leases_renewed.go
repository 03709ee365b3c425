package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/node"
)

const (
	// renewedLease is held like a worker's: it has renewedTTL, and is renewed three times per TTL.
	renewedLease = 11
	renewedTTL   = 5 * time.Second
	// The leader's pauses have their full length after warmRenewals. The entries of the next
	// countedRenewals are counted.
	warmRenewals, countedRenewals = 2, 2
)

// checkRenewedLease checks that a lease that is renewed in time causes few clock entries, and that it
// expires a TTL after its last renewal, although that ended a pause. All nodes must be healthy.
func (w *World) checkRenewedLease(hosts []*host) error {
	converged := func() bool { return w.converged(hosts) }
	if err := w.run("convergence before a renewed lease", leaderWithin+convergeWithin, converged); err != nil {
		return err
	}
	if err := w.grantLease(hosts, renewedLease, renewedTTL); err != nil {
		return err
	}
	leader := w.leader(hosts, kvAt)
	var term node.Term
	if leader != nil {
		term = leader.groups[kvAt].Role().Term
	}
	asked, counted := w.Now(), 0
	for i := range warmRenewals + countedRenewals {
		if i == warmRenewals {
			counted = w.laws.leaseClock.entries
		}
		due := asked + renewedTTL/3
		if err := w.run("the next renewal", renewedTTL, func() bool { return w.Now() >= due }); err != nil {
			return err
		}
		asked = w.Now()
		if err := w.serveLeaseEntry(hosts, kvmachine.AppendRenew(nil, renewedLease)); err != nil {
			return err
		}
	}
	renewed, entries := w.Now(), w.laws.leaseClock.entries-counted
	most := trueTime(renewedTTL, min(slices.Min(w.Plan.Skew), 0)) + endsWithin
	gone := func() bool { return w.leaseGone(hosts, renewedLease) }
	if err := w.run("the end of a renewed lease", leaderWithin+most, gone); err != nil {
		return err
	}
	if lived := w.Now() - asked; lived < trueTime(renewedTTL, max(slices.Max(w.Plan.Skew), 0))-3*time.Millisecond {
		return fmt.Errorf("leases: a lease of %v that was renewed in a pause lived for %v", renewedTTL, lived)
	}
	if w.leader(hosts, kvAt) != leader || leader.groups[kvAt].Role().Term != term {
		return nil // An election adds entries, and its time need not count.
	}
	if lived := w.Now() - renewed; lived > most {
		return fmt.Errorf("leases: a lease of %v lived for %v after its last renewal", renewedTTL, lived)
	}
	// Without pauses, there are eight entries for each renewal.
	if most := 4 * countedRenewals; entries > most {
		return fmt.Errorf("leases: an idle store made %d clock entries for %d renewals; expected %d at most",
			entries, countedRenewals, most)
	}
	return nil
}
