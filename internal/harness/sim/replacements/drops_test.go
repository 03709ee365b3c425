package replacements

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/node"
)

const tenantName = "acme"

// dropPlan is what happens around the drop of a store that has just taken an order.
type dropPlan struct {
	// young drops the store before its first backup, and reuse creates another with its name.
	young, reuse bool
	// outage keeps the archive down from before the order, for this long after the drop.
	outage time.Duration
	// lagging keeps one replica from getting the order. After the outage, it is the first to reach the archive.
	lagging bool
	// crash restarts the replicas after the drop. stop closes them, and restores the cluster.
	crash, stop bool
}

func (r *run) dropInAnyWay() {
	r.chooseSize()
	plan := dropPlan{young: r.oneIn(3), reuse: r.oneIn(2), crash: r.oneIn(3), stop: r.oneIn(2)}
	plan.outage = pick(r, 0, 0, time.Second+r.upTo(30*time.Second))
	plan.lagging = r.size == 3 && plan.outage > 0 && r.oneIn(2)
	r.drop(plan)
}

func (r *run) drop(plan dropPlan) {
	r.logf("%+v", plan)
	replicas := r.bootstrap()
	p := replicas[0]
	id := r.createTenant(p)
	if !plan.young {
		time.Sleep(backupLag + r.upTo(backupLag))
	}
	if plan.outage > 0 {
		r.beginOutage(day)
	}
	if plan.lagging {
		r.kill(replicas[2:])
		time.Sleep(startTime)
	}
	order := r.orderAndDrop(p)
	if plan.reuse && !plan.lagging {
		r.createTenant(p)
	}
	if plan.lagging {
		replicas[2] = r.withDisksOf(replicas[2:])[0]
		r.network.publish(serviceName, replicas)
		r.start(replicas[2:])
		time.Sleep(startTime)
		r.kill(replicas[:2])
		r.endOutage()
		time.Sleep(2 * backupLag)
		r.hasDropped(id, order)
	}
	if plan.crash || plan.lagging {
		r.kill(replicas)
		replicas = r.withDisksOf(replicas)
		r.deploy(replicas)
		r.expectService(replicas, startTime+crashTime)
	}
	time.Sleep(plan.outage)
	r.endOutage()
	if plan.stop {
		r.alive.Store(nil)
		r.expectClose(replicas, closeTime)
	} else {
		r.await(crashLoss, func() bool { return r.hasDropped(id, order) })
	}
	if !r.hasDropped(id, order) {
		r.fatalf(lostWrite, "the archive does not have all of the dropped store")
	}
	if plan.stop {
		r.stopWasClean = false // The outage may have kept a replica from recording its start.
		groups := r.restore("new")[0].store.Host().Node().Cluster().Groups
		if slices.ContainsFunc(groups, func(g node.ClusterGroup) bool { return g.ID == id }) {
			r.failf(undropped, "after a clean stop")
		}
	}
}

func (r *run) createTenant(p *replica) node.GroupID {
	info, err := p.store.Host().CreateGroup(r.t.Context(), kv.NewGroup{Name: tenantName})
	if err != nil {
		r.fatalf(noService, "creating a store: %v", err)
	}
	return node.GroupID(info.ID)
}

// orderAndDrop returns the last value that the store has acknowledged.
func (r *run) orderAndDrop(p *replica) (order []byte) {
	ctx, cancel := context.WithTimeout(r.t.Context(), startTime)
	defer cancel()
	for i := range pick(r, 1, 30) {
		order = fmt.Appendf(make([]byte, segmentSize/8), "order %d.", i)
		if _, err := p.store.Host().DB(tenantName).Put(ctx, []byte("order"), order); err != nil {
			r.fatalf(noService, "writing to the store: %v", err)
		}
	}
	if err := p.store.Host().DropGroup(ctx, tenantName); err != nil {
		r.fatalf(noService, "dropping the store: %v", err)
	}
	return order
}

// hasDropped reports whether the archive claims to have all writes of a dropped store, and checks that claim.
func (r *run) hasDropped(id node.GroupID, order []byte) bool {
	ctx := r.t.Context()
	catalog, err := archive.New(r.operatorStorage(), archive.Options{}).Open(ctx)
	if err != nil {
		r.fatalf(damaged, "%v", err)
	}
	series := catalog.Series[len(catalog.Series)-1]
	complete := func(g archive.GroupRanges) bool { return g.ID == id && !g.Dropped.IsZero() && g.Writer == "" }
	if !slices.ContainsFunc(series.Groups, complete) {
		return false
	}
	readers, err := series.Read(ctx, archive.Target{Group: tenantName, GroupID: id})
	if err != nil {
		r.fatalf(damaged, "%v", err)
	}
	found := false
	for record, err := range readers[0].Records(ctx) {
		if err != nil {
			r.fatalf(damaged, "%v", err)
		}
		found = found || bytes.Contains(record.Raw, order)
	}
	if !found {
		r.fatalf(lostWrite, "the archive lacks the last order of a dropped store that it calls complete")
	}
	return true
}

func TestADroppedStoreKeepsItsLastOrder(t *testing.T) {
	for name, plan := range map[string]dropPlan{
		"running": {reuse: true},
		"stop":    {stop: true},
		"young":   {young: true, reuse: true, stop: true},
		"crash":   {outage: 10 * time.Second, crash: true},
		"lagging": {outage: time.Second, lagging: true},
	} {
		t.Run(name, func(t *testing.T) { playOnce(t, func(r *run) { r.drop(plan) }) })
	}
}
