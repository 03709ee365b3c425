package replacements

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
)

// In these scenarios, a deployment switches all replicas while only the old ones have the last order of a store.

// switchPlan is what happens around that deployment. The archive takes no writes from before the order.
type switchPlan struct {
	// drops drops the store instead of replacing it.
	drops bool
	// crash restarts the old replicas before the deployment. It then closes them in batches of that size.
	crash bool
	batch int
	// recovers ends the outage while the first of them close.
	recovers bool
}

// onReadKey is the context key of a function that runs before each read of a backup's data.
type onReadKey struct{}

func (r *run) switchAfterAnyReplacement() {
	r.switchAfterReplacement(switchPlan{
		drops: r.oneIn(3), crash: r.oneIn(3), batch: pick(r, 1, 2, 3, 3), recovers: r.oneIn(4),
	})
}

// switchAfterReplacement deletes the disk of each replica that closes without an error. The way back to the store must
// then have its last order.
func (r *run) switchAfterReplacement(plan switchPlan) {
	r.logf("%+v", plan)
	old := r.bootstrap()
	r.createTenant(old[0])
	time.Sleep(backupLag)
	order := []byte("the last order")
	back := r.endTenantInOutage(old[0], order, plan.drops)
	if plan.crash {
		r.kill(old)
		old = r.restart(old)
	}
	fresh := r.newSide("new", serviceName, firstSecret, 3)
	fresh[0].side.archiveFull.Store(true)
	r.deploy(fresh)
	r.expectService(fresh, startTime)
	endOutage := func() {
		old[0].side.archiveFull.Store(false)
		fresh[0].side.archiveFull.Store(false)
	}
	if plan.recovers {
		defer time.AfterFunc(2*leaveTime, endOutage).Stop()
	}
	for batch := range slices.Chunk(old, plan.batch) {
		if err := r.close(batch); err != nil && plan.recovers {
			r.failf(failedClose, "%v", err)
		}
	}
	kept := slices.DeleteFunc(slices.Clone(old), func(p *replica) bool { return p.store.Close() == nil })
	endOutage()
	kept = r.withDisksOf(kept)
	r.network.publish(serviceName, slices.Concat(fresh, kept))
	r.start(kept)
	time.Sleep(startTime + crashLoss)
	r.expectClose(kept, closeTime)
	time.Sleep(startTime) // No store is placed while a node has only just stopped.
	r.expectService(fresh, startTime)
	back.AcceptLoss = len(kept) < 2 // The proof needs the logs of a majority.
	r.expectWayBack(fresh[0], back, order)
}

// endTenantInOutage replaces or drops the store after an order that the archive lacks, and returns the way back.
func (r *run) endTenantInOutage(p *replica, order []byte, drops bool) kv.GroupRestore {
	h := p.store.Host()
	ctx, cancel := context.WithTimeout(r.t.Context(), patience)
	defer cancel()
	orderInOutage := sync.OnceFunc(func() {
		p.side.archiveFull.Store(true)
		if _, err := h.DB(tenantName).Put(ctx, []byte("order"), order); err != nil {
			r.failf(noService, "writing to the store: %v", err)
		}
	})
	if drops {
		orderInOutage()
		if err := h.DropGroup(ctx, tenantName); err != nil {
			r.fatalf(noService, "dropping the store: %v", err)
		}
		return kv.GroupRestore{Name: tenantName}
	}
	// The call backs the store up before it reads the archive's data.
	request := kv.GroupRestore{Name: tenantName, Time: time.Now().Add(-time.Second), Replace: true}
	info, err := h.RestoreGroup(context.WithValue(ctx, onReadKey{}, orderInOutage), request)
	if err != nil || !p.side.archiveFull.Load() {
		r.fatalf(noService, "replacing the store during an outage: %v", err)
	}
	return kv.GroupRestore{Name: tenantName, From: info.Restored.Replaced, Replace: true}
}

func (r *run) expectWayBack(p *replica, back kv.GroupRestore, order []byte) {
	h := p.store.Host()
	ctx, cancel := context.WithTimeout(r.t.Context(), patience)
	defer cancel()
	if _, err := h.RestoreGroup(ctx, back); err != nil {
		r.fatalf(noService, "the way back: %v", err)
	}
	if item, err := h.DB(tenantName).Get(ctx, []byte("order")); err != nil || !bytes.Equal(item.Value, order) {
		r.failf(lostWrite, "the way back has the order %q: %v", item.Value, err)
	}
}

func TestASwitchKeepsTheLastOrderOfAReplacedStore(t *testing.T) {
	for name, plan := range map[string]switchPlan{
		"together":   {batch: 3},
		"one by one": {batch: 1, crash: true},
		"dropped":    {batch: 3, drops: true, recovers: true},
	} {
		t.Run(name, func(t *testing.T) { playOnce(t, func(r *run) { r.switchAfterReplacement(plan) }) })
	}
}
