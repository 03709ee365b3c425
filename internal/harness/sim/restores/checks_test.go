package restores

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/kv"
)

// violation names a check.
type violation string

const (
	partialRead violation = "a read finds a group empty or partial"
	wrongState  violation = "a group has data that it should not have"
	lostWrite   violation = "an acknowledged write is missing"
	denied      violation = "a group is denied"
	createdAnew violation = "a group's name is given to a new one"
	changedID   violation = "a group has another ID or number of replicas"
	leftGroup   violation = "a group exists after a failed restore or a drop"
	raised      violation = "a store that was created at run time exceeds the base format"
	leftFiles   violation = "staged files remain"
	noService   violation = "the cluster does not recover"
)

// The rare situations, besides the steps and faults.
const (
	callSucceeded    = "RestoreGroup succeeds"
	callFailed       = "RestoreGroup fails for certain"
	callAbandoned    = "RestoreGroup drops a group that its nodes can't load"
	uncertainDone    = "an uncertain RestoreGroup takes effect"
	uncertainUndone  = "an uncertain RestoreGroup leaves no group"
	inPlace          = "a dropped group is restored under its name"
	copyOfRestored   = "a restored group is restored again"
	prunedMeanwhile  = "a prune removes files during a restore"
	writtenMeanwhile = "a restored group takes a write"
	newReplicaWaits  = "a local read waits for a new replica"
	nameRefused      = "a create of a restored name is refused"
	earlyCreate      = "a create that began on an empty node is refused"
	lostWhileWaiting = "all disks are lost while a listed group waits"
	awaitsFounder    = "an operator empties a cluster that waits for a lost founder"
	staggeredStart   = "the nodes start one after another"
)

func mustReach() []string {
	names := []string{
		callSucceeded, callFailed, callAbandoned, uncertainDone, uncertainUndone, inPlace, copyOfRestored,
		prunedMeanwhile, writtenMeanwhile, newReplicaWaits, nameRefused, lostWhileWaiting, staggeredStart,
		earlyCreate, string(create), string(secondLoss), string(founderLoss), string(founderIsolation),
	}
	return append(names, trapNames(slices.Concat(groupSteps, clusterSteps), anyFaults)...)
}

// trapNames returns what a run reaches when its traps strike.
func trapNames(steps []step, faults []fault) (names []string) {
	for _, s := range steps {
		names = append(names, "a fault at "+string(s))
	}
	for _, f := range faults {
		names = append(names, string(f))
	}
	return names
}

// patience is how long the cluster may take for anything, once the faults have ended.
const patience = 3 * time.Minute

// await repeats an attempt until it succeeds.
func (r *run) await(ifNot violation, what string, attempt func(context.Context) error) {
	for began := time.Now(); ; time.Sleep(500 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(r.ctx, 5*time.Second)
		err := attempt(ctx)
		cancel()
		switch {
		case r.t.Failed():
			r.t.FailNow()
		case err == nil:
			return
		case time.Since(began) > patience:
			r.fatalf(ifNot, "%s: %v%s", what, err, r.describe())
		}
	}
}

// checkRead reads all of a group, and compares the result with what the read's level promises.
func (r *run) checkRead(ctx context.Context, from handle, g *group, opts kv.RangeOptions) (found items, err error) {
	before := r.know(g)
	if g.log {
		found, err = r.readLog(ctx, from.log)
	} else {
		found, err = r.readStore(ctx, from.db, opts)
	}
	after := r.know(g)
	if before.watched != after.watched { // The name may have gone to another group.
		return found, err
	}
	what := fmt.Sprintf("a read of %s at level %v on %s", g.name, opts.Level, from.host.Node().ID())
	switch {
	case errors.Is(err, kv.ErrNoGroup) && !g.log && before.exists && !after.mayBeDropped:
		r.failf(denied, "%s: %v", what, err)
	case errors.Is(err, kv.ErrNotReady) && opts.Level == kv.Local:
		r.reach(newReplicaWaits)
	case err != nil:
	case len(found) == 0 && after.mayBeCreated:
		r.update(func() { g.seenEmpty = what })
	case len(before.base.without(found)) > 0:
		r.failf(partialRead, "%s lacks %v", what, before.base.without(found))
	case len(found.without(after.possible)) > 0:
		r.failf(wrongState, "%s has %v", what, found.without(after.possible))
	case g.log || !kvop.AllowsStale(opts.Level):
		excused := func(item string) bool { return !after.acknowledged[item] }
		if lost := slices.DeleteFunc(before.acknowledged.without(found), excused); len(lost) > 0 {
			r.failf(lostWrite, "%s lacks %v", what, lost)
		}
	}
	return found, err
}

// checkNameIsTaken tries to create a group that exists, and reports whether the cluster has said so.
func (r *run) checkNameIsTaken(ctx context.Context, m *machine, h *kv.Host, g *group) bool {
	var taken bool
	r.update(func() {
		taken = g.exists && !g.mayBeDropped
		if taken {
			g.creates++
		}
	})
	if !taken {
		return false
	}
	info, err := h.CreateGroup(ctx, kv.NewGroup{Name: g.name, Log: g.log, Replicas: 3})
	if err != nil && !errors.Is(err, kv.ErrUncertain) {
		r.update(func() { g.creates-- })
	}
	switch {
	case errors.Is(err, kv.ErrGroupExists):
		r.reach(nameRefused)
	case err == nil && !r.know(g).mayBeDropped:
		r.failf(createdAnew, "%s has created %s with the ID %d", m.name, g.name, info.ID)
	}
	return errors.Is(err, kv.ErrGroupExists)
}

// lookUp returns the cluster's group of a name, or nil.
func (r *run) lookUp(name string) (found *kv.GroupInfo) {
	r.await(noService, "listing the groups", func(ctx context.Context) error {
		info, err := r.anyHost().Cluster(ctx)
		if i := slices.IndexFunc(info.Groups, func(g kv.GroupInfo) bool { return g.Name == name }); i >= 0 {
			found = &info.Groups[i]
		}
		return err
	})
	return found
}

func (r *run) allReady() error {
	for _, m := range r.running() {
		if err := m.host.Load().Ready(); err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
	}
	return nil
}

// checkRecovery checks that all nodes and groups work, and that nothing is left over.
func (r *run) checkRecovery() {
	r.await(noService, "waiting for readiness", func(context.Context) error { return r.allReady() })
	for _, g := range r.allGroups() {
		r.checkGroup(g)
	}
	r.checkStaging()
	r.logf("the cluster has recovered")
}

func (r *run) checkStaging() {
	r.await(leftFiles, "listing the staging directories", func(context.Context) error {
		for _, m := range r.running() {
			names, err := m.disk.List(path.Join("data", datadir.StagingDir))
			if len(names) > 0 || (err != nil && !errors.Is(err, fs.ErrNotExist)) {
				return errors.Join(fmt.Errorf("%s has %v", m.name, names), err)
			}
		}
		return nil
	})
}

func (r *run) checkGroup(g *group) {
	k, info := r.know(g), r.lookUp(g.name)
	switch {
	case info == nil && k.mayBeDropped:
		r.forget(g)
		return
	case info == nil:
		r.fatalf(denied, "the cluster does not list %s", g.name)
	case k.mayBeDropped && info.ID != k.id && k.id != 0: // A user has taken the name after the drop.
		r.dropForGood(g)
		return
	case k.dropped:
		r.fatalf(leftGroup, "%s was dropped", g.name)
	case (k.id != 0 && info.ID != k.id) || info.Log != g.log || info.Replicas != g.replicas:
		r.fatalf(changedID, "expected the ID %d and %d replicas, found %+v", k.id, g.replicas, *info)
	case k.mayBeDropped: // An uncertain drop could still take effect.
		r.dropForGood(g)
		return
	}
	r.fill(g, 1, 16)
	r.update(func() {
		g.id = info.ID
		g.exists = true
	})
	for _, m := range r.running() {
		r.await(noService, fmt.Sprintf("reading %s on %s", g.name, m.name), func(ctx context.Context) error {
			h := m.host.Load()
			if g.log && h.Group(g.name) == nil {
				return nil
			}
			if replica := h.Group(g.name); replica != nil && replica.Format() > datadir.BaseFormat {
				r.failf(raised, "%s has format %d on %s", g.name, replica.Format(), m.name)
			}
			_, err := r.checkRead(ctx, open(h, g), g, kv.RangeOptions{})
			return err
		})
	}
}
