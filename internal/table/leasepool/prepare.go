package leasepool

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/session/once"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// parallelGrants is how many grants are in flight at a time. They share round trips and flushes.
	parallelGrants = 128
	// revokeTimeout limits the attempt to return the leases of a Prepare that has failed.
	revokeTimeout = 5 * time.Second
)

// grant is a lease that a slot needs. id is 0 until it exists.
type grant struct {
	slot *slot
	ttl  time.Duration
	id   model.LeaseID
}

// Prepare lets rows with these TTLs share leases from the first row on, and grants those together. earlier is
// the number of such rows that the same load has stored. A load of a few rows is left to Take, which gives them leases
// of their own.
func (p *Pool) Prepare(ctx context.Context, db model.DB, ttls []time.Duration, earlier int) error {
	if earlier+len(ttls) <= shareAfter {
		return nil
	}
	grants := p.missing(ttls)
	err := inParallel(grants, func(g *grant) (err error) {
		g.id, err = db.Grant(ctx, g.ttl)
		return err
	})
	if err != nil {
		revoke(ctx, db, grants)
		return once.GrantFailed("a lease", err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, g := range grants {
		g.slot.add(g.id)
	}
	return nil
}

// missing makes the slots of these TTLs shared, and returns a grant for each that needs a lease.
func (p *Pool) missing(ttls []time.Duration) (grants []grant) {
	now := clock.System().Now()
	seen := map[*slot]bool{}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, ttl := range ttls {
		end := slotEnd(now, ttl)
		if end-now > model.MaxLeaseTTL { // Only a lease of the row's own is short enough.
			continue
		}
		s := p.slotAt(now, end)
		s.puts = max(s.puts, shareAfter)
		if s.needsLease() && !seen[s] {
			seen[s] = true
			grants = append(grants, grant{slot: s, ttl: end - now})
		}
	}
	return grants
}

// revoke ends leases that no slot has, and so no transaction can use. They might otherwise fill the user's quota for
// as long as the rows would have lasted. If it fails, they expire.
func revoke(ctx context.Context, db model.DB, grants []grant) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), revokeTimeout)
	defer cancel()
	grants = slices.DeleteFunc(grants, func(g grant) bool { return g.id == 0 })
	_ = inParallel(grants, func(g *grant) error { return db.Revoke(ctx, g.id) })
}

// inParallel calls do for each grant, in groups of parallelGrants, up to the first group with an error.
func inParallel(grants []grant, do func(*grant) error) error {
	for group := range slices.Chunk(grants, parallelGrants) {
		errs := make([]error, len(group))
		var calls sync.WaitGroup
		for i := range group {
			calls.Go(func() { fault.Catch(&errs[i], func() error { return do(&group[i]) }) })
		}
		calls.Wait()
		if err := cmp.Or(errs...); err != nil {
			return err
		}
	}
	return nil
}
