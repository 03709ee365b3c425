package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/limits/kvlimit"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/outcome"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

const (
	// renewTimeout limits one attempt to renew leases.
	renewTimeout = time.Second
	// leasePause is the pause between attempts, and between checks for leases that are due.
	leasePause = 100 * time.Millisecond
	// concurrentGrants is how many grants GrantAll has in flight.
	concurrentGrants = 64
	// maxTakeovers is how often Grant tries to take over a lease that exists and can't be renewed.
	maxTakeovers = 3
)

// LeaseGranter is a *kv.Store or a *client.Client.
type LeaseGranter interface {
	// GrantID creates a lease with the given ID.
	GrantID(ctx context.Context, id model.LeaseID, ttl time.Duration) error
	// KeepAliveAll renews leases, and returns those that do not exist.
	KeepAliveAll(ctx context.Context, ids ...model.LeaseID) (missing []model.LeaseID, err error)
}

// LeaseKeeper grants copies of leases, and renews them while their keys are being copied and their
// owners can't. A restore and an import from etcd use it. It is safe for concurrent use.
type LeaseKeeper struct {
	store LeaseGranter

	mu   sync.Mutex
	held map[model.LeaseID]*keptLease
}

type keptLease struct {
	ttl     time.Duration
	renewed time.Time
}

// NewLeaseKeeper returns a LeaseKeeper without leases. It renews them only while Run is running.
func NewLeaseKeeper(store LeaseGranter) *LeaseKeeper {
	return &LeaseKeeper{store: store, held: map[model.LeaseID]*keptLease{}}
}

// Has reports whether the keeper holds a lease.
func (k *LeaseKeeper) Has(id model.LeaseID) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.held[id] != nil
}

// IDs returns the leases that the keeper holds.
func (k *LeaseKeeper) IDs() []model.LeaseID {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Collect(maps.Keys(k.held))
}

// Forget stops renewing a lease.
func (k *LeaseKeeper) Forget(id model.LeaseID) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.held, id)
}

// Grant creates a lease, or takes over the existing one with that ID. It returns
// model.ErrLeaseExists if that one belongs to another user.
func (k *LeaseKeeper) Grant(ctx context.Context, id model.LeaseID, ttl time.Duration) error {
	for takeovers := 0; ; {
		began := time.Now()
		err := k.store.GrantID(ctx, id, ttl)
		if errors.Is(err, model.ErrLeaseExists) {
			var missing []model.LeaseID
			if missing, err = k.store.KeepAliveAll(ctx, id); len(missing) > 0 {
				// It has just expired, or the store hides it from this user.
				if takeovers++; takeovers == maxTakeovers {
					return fmt.Errorf("lease %d may belong to another user: %w", id, model.ErrLeaseExists)
				}
				err = session.LeaseNotFound(id)
			}
		}
		if err == nil {
			k.mu.Lock()
			k.held[id] = &keptLease{ttl: ttl, renewed: began}
			k.mu.Unlock()
		}
		if (!errors.Is(err, errUncertain) && !errors.Is(err, model.ErrLeaseNotFound)) ||
			clock.Sleep(ctx, leasePause) != nil {
			return err
		}
	}
}

// GrantAll calls Grant for many leases concurrently, and returns the first error.
func (k *LeaseKeeper) GrantAll(ctx context.Context, ttls map[model.LeaseID]time.Duration) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	var running sync.WaitGroup
	slots := make(chan struct{}, concurrentGrants)
	for id, ttl := range ttls {
		slots <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		running.Go(func() {
			if err := fault.Call(func() error { return k.Grant(ctx, id, ttl) }); err != nil {
				fail(err)
			}
			<-slots
		})
	}
	running.Wait()
	return context.Cause(ctx)
}

// Run renews the leases until ctx is done. It returns model.ErrLeaseNotFound if one has expired.
func (k *LeaseKeeper) Run(ctx context.Context) error {
	for clock.Sleep(ctx, leasePause) == nil {
		attempt, cancel := context.WithTimeout(ctx, renewTimeout)
		err := k.renew(outcome.Resending(attempt), k.due())
		cancel()
		if errors.Is(err, model.ErrLeaseNotFound) {
			return err
		}
	}
	return ctx.Err()
}

// RenewAll resets every lease to its full TTL. It returns model.ErrLeaseNotFound if one has expired.
func (k *LeaseKeeper) RenewAll(ctx context.Context) error { return k.renew(ctx, k.IDs()) }

// due returns the leases of which a fifth of the TTL has passed.
func (k *LeaseKeeper) due() (ids []model.LeaseID) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for id, held := range k.held {
		if time.Since(held.renewed) >= held.ttl/5 {
			ids = append(ids, id)
		}
	}
	return ids
}

func (k *LeaseKeeper) renew(ctx context.Context, ids []model.LeaseID) error {
	for ids := range slices.Chunk(ids, kvlimit.MaxRenewals) {
		began := time.Now()
		missing, err := k.store.KeepAliveAll(ctx, ids...)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(missing, k.Has); i >= 0 {
			return fmt.Errorf("lease %x was not renewed in time and the store has lost its keys; start again: %w",
				uint64(missing[i]), model.ErrLeaseNotFound)
		}
		k.mu.Lock()
		for _, id := range ids {
			if held := k.held[id]; held != nil {
				held.renewed = began
			}
		}
		k.mu.Unlock()
	}
	return nil
}
