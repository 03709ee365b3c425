package restores

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/raft"
)

// These runs replace a store while all nodes write to it.

const (
	wrongStore violation = "the name has another store than the call's result says"
	twoStores  violation = "two stores take writes under one name"
	leftHidden violation = "a group without a name remains"
)

// The rare situations of a replacement, besides the steps and faults.
const (
	replaced          = "a replacement succeeds"
	replacementFailed = "a replacement fails for certain"
	uncertainSwap     = "an uncertain replacement takes effect"
	uncertainNoSwap   = "an uncertain replacement leaves the present store"
	lateWrite         = "a replaced store acknowledges a write that began after the swap"
	boundHandleFails  = "a handle of a replaced store fails"
	forwardAtOnce     = "the way back is taken among the faults"
	formerStoresTime  = "a time of a store that was replaced is restored"
)

var (
	replacementSteps = slices.Concat(groupSteps, []step{catchUp, swap, swap, swapped, swapped, lastBackup, removal})
	// A drop would rightly deny the name.
	replacementFaults = append(slices.DeleteFunc(slices.Clone(anyFaults), func(f fault) bool { return f == drop }),
		callerCrash, callerCrash, callerIsolation, storeCutOff, storeCutOff, outage, ownOutage, rival)
)

func TestSeedsReplaceAStoreWithoutLoss(t *testing.T) {
	wanted := []string{ // Only about one seed in a hundred reaches uncertainNoSwap, so 300 may miss it.
		replaced, replacementFailed, uncertainSwap, lateWrite, boundHandleFails, forwardAtOnce, formerStoresTime,
	}
	runSeeds(t, append(wanted, trapNames(replacementSteps, replacementFaults)...), func(t *testing.T, r *run) {
		s := shape{
			size: pick(r, 3, 4, 4, 5, 5), voters: pick(r, 0, 3, 3), snapshotEvery: pick(r, 0, 4*time.Second),
			engine: pick(r, kv.BTree, kv.BTree, kv.BTree, kv.BTree, kv.BTree, kv.Pebble),
		}
		r.simulateTenant(t, s, func(x *tenant) {
			for range 2 { // The second replacement meets what the first has left.
				x.replace(pick(r, x.moments...), r.oneIn(3), r.drawTraps(replacementSteps, replacementFaults))
			}
		})
	})
}

// simulateTenant plays replacements, and then looks for every replaced store in the archive.
func (r *run) simulateTenant(t *testing.T, s shape, play func(*tenant)) {
	r.reconfigure = func(_ int, opts *kv.HostOptions) { opts.Node.KeepDropped = 2 * time.Second }
	r.simulateEmpty(t, s, func() {
		r.await(noService, "waiting for the first backup", func(ctx context.Context) error { // No time precedes it.
			_, err := archive.New(storage{r, &machine{}}, archive.Options{}).Open(ctx)
			return err
		})
		x := r.startTenant()
		x.checkService()
		x.noteMoment()
		play(x)
		x.checkArchive()
	})
}

// noteMoment adds a state of the present store that lies among writes. It may be newer than the last backup.
func (x *tenant) noteMoment() {
	store := x.present()
	x.stir()
	time.Sleep(100*time.Millisecond + x.upTo(time.Second))
	x.stir()
	time.Sleep(x.upTo(10 * time.Millisecond))
	x.moments = append(x.moments, point{store, time.Now()})
	time.Sleep(time.Millisecond + x.upTo(pick(x.run, 50*time.Millisecond, 3*time.Second)))
}

// requestFor returns the request that puts the tenant back to a state.
func requestFor(p point) kv.GroupRestore {
	if p.time.IsZero() {
		return kv.GroupRestore{Name: tenantName, From: archivedAs(p.store), Replace: true}
	}
	return kv.GroupRestore{Name: tenantName, Time: p.time, Replace: true}
}

func archivedAs(store uint64) string { return fmt.Sprint(tenantName, "@", store) }

// replacement is an operator's call, and its result.
type replacement struct {
	request kv.GroupRestore
	// from is the store that had the name before the call, and to the one that the call has returned.
	from, to uint64
	err      error
}

// replace puts the tenant back among faults, and checks that the outcome agrees with the call's result. With andBack,
// the operator undoes a success at once, while the archive may still lack the replaced store's last writes.
func (x *tenant) replace(target point, andBack bool, traps []trap) {
	last := &replacement{request: requestFor(target), from: x.present()}
	if target.store != last.from && !target.time.IsZero() {
		x.reach(formerStoresTime)
	}
	d := x.beginRound(*last, target, traps)
	d.swapping.allowsRival = !andBack
	h, victim := d.swapping.caller.host.Load(), x.random.IntN(3)
	x.operate(d, pick(x.run, 40*time.Second, 40*time.Second, 4*time.Second), func(ctx context.Context) {
		back := x.call(ctx, h, last)
		if last.err != nil {
			return
		}
		x.aimAtLoader(victim)
		if andBack {
			x.reach(forwardAtOnce)
			x.want(point{store: last.from}, last.to)
			last = &replacement{request: back, from: last.to}
			x.call(ctx, h, last)
		}
	})
	x.endure(d, func() bool { return true })
	x.checkNothingIsLeft()
	if !d.swapping.hadRival {
		x.checkResult(last)
	}
	x.checkService()
	first := d.swapping.first.from
	if last.err != nil && x.present() == last.from {
		x.repeat(last)
	}
	if at := d.swapping.swappedAt; !at.IsZero() && x.lastWrite(first).After(at) {
		x.reach(lateWrite)
	}
	x.moments = append(x.moments, point{store: first})
	if at := d.swapping.loadedAt; !at.IsZero() && !d.swapping.hadRival { // Two stores existed, and one had the name.
		x.moments = append(x.moments, point{first, at})
	}
	x.noteMoment()
}

func (x *tenant) beginRound(first replacement, target point, traps []trap) *round {
	x.want(target, first.from)
	d := newRound(&group{name: tenantName}, traps)
	d.swapping = &swapping{
		tenant: x, first: first, caller: pick(x.run, x.running()...), voters: x.lookUp(tenantName).Voters,
	}
	x.round.Store(d)
	x.logf("%s replaces the store %d by %v", d.swapping.caller.name, first.from, target)
	return d
}

// call makes a replacement, and returns the request that undoes it.
func (x *tenant) call(ctx context.Context, h *kv.Host, c *replacement) (back kv.GroupRestore) {
	result, err := h.RestoreGroup(context.WithValue(ctx, callKey{}, true), c.request)
	x.logf("RestoreGroup returns the store %d on %v, %v", result.ID, result.Voters, err)
	c.to = result.ID
	c.err = err
	if errors.Is(err, kv.ErrNoGroup) && !errors.Is(err, kv.ErrUncertain) {
		x.failf(denied, "RestoreGroup: %v", err)
	}
	if err != nil {
		return back
	}
	x.reach(replaced)
	if store, err := x.put(ctx, h.DB(tenantName)); err == nil && store == c.from {
		x.failf(wrongStore, "the caller's next write has gone to the replaced store %d", store)
	}
	return kv.GroupRestore{Name: tenantName, From: result.Restored.Replaced, Replace: true}
}

// repeat makes a call again that has changed nothing. Without faults it must succeed.
func (x *tenant) repeat(c *replacement) {
	x.outwaitLostNode()
	ctx, cancel := context.WithTimeout(x.ctx, patience)
	defer cancel()
	x.call(ctx, x.anyHost(), c)
	if c.err != nil {
		x.fatalf(noService, "replacing the store again: %v%s", c.err, x.describe())
	}
	x.checkNothingIsLeft()
	x.checkResult(c)
	x.checkService()
}

func (x *tenant) checkResult(c *replacement) {
	switch now, uncertain := x.present(), errors.Is(c.err, kv.ErrUncertain); {
	case c.err == nil && (now != c.to || now == c.from):
		x.fatalf(wrongStore, "expected %d in the place of %d, found %d", c.to, c.from, now)
	case c.err == nil:
	case uncertain && now == c.from:
		x.reach(uncertainNoSwap)
	case uncertain:
		x.reach(uncertainSwap)
	case now != c.from:
		x.fatalf(wrongStore, "expected %d, found %d after %v", c.from, now, c.err)
	default:
		x.reach(replacementFailed)
	}
}

// checkNothingIsLeft waits until the catalog and the disks have only the tenant's present store.
func (x *tenant) checkNothingIsLeft() {
	x.await(noService, "waiting for readiness", func(context.Context) error { return x.allReady() })
	x.await(leftHidden, "reading the catalog", func(context.Context) error {
		present := raft.GroupID(x.present())
		for _, m := range x.running() {
			kept := []string{datadir.ReplicaName(present)}
			for _, g := range bridge.Node(m.host.Load().Node()).Loader.State().Groups {
				switch {
				case !g.CreatedAtRunTime():
					kept = append(kept, datadir.ReplicaName(g.ID))
				case !g.Dropped && g.ID != present:
					return fmt.Errorf("%s knows the group %d, %q, beside %d", m.name, g.ID, g.Name, present)
				}
			}
			names, err := m.disk.List(path.Join("data", datadir.GroupsDir))
			names = slices.DeleteFunc(names, func(name string) bool { return slices.Contains(kept, name) })
			if len(names) > 0 || err != nil {
				return errors.Join(fmt.Errorf("%s has the replicas %v beside %v", m.name, names, kept), err)
			}
		}
		return nil
	})
	x.checkStaging()
}

// checkService checks that every node writes to the present store, and reads all of it.
func (x *tenant) checkService() {
	present := x.present()
	for _, m := range x.running() {
		x.await(noService, "using the store on "+m.name, func(ctx context.Context) error {
			db := m.host.Load().DB(tenantName)
			store, err := x.put(ctx, db)
			if err != nil {
				return err
			}
			if store != present {
				x.fatalf(wrongStore, "%s writes to %d instead of %d", m.name, store, present)
			}
			_, err = x.read(ctx, m, db, kv.Linearizable)
			return err
		})
	}
	x.logf("the store %d serves", present)
}

// checkArchive restores a copy of each replaced store, which must have every write that the store has acknowledged.
func (x *tenant) checkArchive() {
	x.idle.Store(true)
	x.outwaitLostNode()
	present := x.present()
	for _, store := range slices.Sorted(slices.Values(x.stores())) {
		if store == present {
			continue
		}
		name := fmt.Sprint("copy", store)
		ctx, cancel := context.WithTimeout(x.ctx, patience)
		_, err := x.anyHost().RestoreGroup(ctx, kv.GroupRestore{Name: name, From: archivedAs(store), Resume: true})
		cancel()
		if err != nil {
			x.fatalf(lostWrite, "restoring the replaced store %d: %v%s", store, err, x.describe())
		}
		x.await(noService, "reading "+name, func(ctx context.Context) error {
			found, err := x.readStore(ctx, x.anyHost().DB(name), kv.RangeOptions{})
			if err == nil {
				x.checkState(fmt.Sprint("the archive's store ", store), found, point{store: store}, point{store: store})
			}
			return err
		})
	}
}
