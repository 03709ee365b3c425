package restores

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// playAnything restores twice, so that a restore also meets what an earlier one has left.
func (r *run) playAnything() {
	for range 2 {
		switch groups := r.allGroups(); {
		case len(groups) == 0:
		case r.oneIn(2):
			gap := pick(r, 0, 0, r.upTo(time.Second), r.upTo(15*time.Second))
			more := []fault{secondLoss, secondLoss, secondLoss, founderLoss, founderIsolation}
			r.restoreCluster(gap, r.drawTraps(clusterSteps, slices.Concat(anyFaults, more)))
		default:
			how := pick(r, atATime, atATime, latest, afterDrop)
			faults := slices.Concat(anyFaults, []fault{create, create})
			r.restoreGroup(pick(r, groups...), how, r.drawTraps(groupSteps, faults))
		}
	}
}

// pause stops the users, and waits for their calls.
func (r *run) pause() {
	r.update(func() {
		for _, g := range r.groups {
			g.watched = false
		}
	})
	time.Sleep(2 * time.Second)
}

// settle makes a group's present state its base.
func (r *run) settle(g *group) (state items) {
	r.await(noService, "reading "+g.name, func(ctx context.Context) (err error) {
		h := r.hostOf(g)
		state, err = r.checkRead(ctx, open(h, g), g, kv.RangeOptions{})
		return err
	})
	r.update(func() { g.base = state })
	return state
}

// awaitBackup waits until the archive has all earlier writes to some groups.
func (r *run) awaitBackup(groups ...*group) {
	since := time.Now()
	for _, g := range groups { // An idle group gets no backup that would show the time.
		r.fill(g, 1, 16)
	}
	files := archive.New(storage{r, &machine{}}, archive.Options{})
	r.await(noService, "waiting for a backup", func(ctx context.Context) error {
		c, err := files.Open(ctx)
		if err != nil {
			return err
		}
		archived := c.Series[len(c.Series)-1].Groups
		for _, g := range groups {
			isRecent := func(a archive.GroupRanges) bool {
				return uint64(a.ID) == r.know(g).id && a.Ranges[len(a.Ranges)-1].Until.After(since)
			}
			if !slices.ContainsFunc(archived, isRecent) {
				return fmt.Errorf("the archive is behind %s", g.name)
			}
		}
		return nil
	})
}

// restoreCluster loses all disks, after a backup.
func (r *run) restoreCluster(gap time.Duration, traps []trap) {
	r.pause()
	groups := r.allGroups()
	for _, g := range groups {
		r.settle(g)
	}
	r.awaitBackup(groups...)
	if gap > time.Second {
		r.reach(staggeredStart)
	}
	d := newRound(nil, traps)
	r.round.Store(d)
	r.loseAllDisks(gap)
	r.update(func() {
		for _, g := range groups {
			g.watched = true
			g.restored = true
		}
	})
	isReady := func() bool { return r.allReady() == nil }
	r.endure(d, isReady)
	if r.mayNeedOperator && !isReady() {
		// Nodes that lose a founder before they have the catalog start over by themselves. That second restore gets as
		// much time as the first.
		r.endure(d, isReady)
	}
	if r.mayNeedOperator && !isReady() {
		r.logf("the cluster waits for a lost founder:%s", r.describe())
		r.reach(awaitsFounder)
		d = newRound(nil, nil)
		r.round.Store(d)
		r.loseAllDisks(0)
		r.endure(d, isReady)
	}
	r.checkRecovery()
}

// source says which state of a group is restored.
type source string

const (
	atATime   source = "a copy of an earlier time"
	latest    source = "a copy of the latest state"
	afterDrop source = "the dropped group"
)

// prepare returns a request, and the group that it must create.
func (r *run) prepare(from *group, how source) (kv.GroupRestore, *group) {
	r.pause()
	r.copies++
	request := kv.GroupRestore{Name: fmt.Sprint("copy", r.copies), From: from.name}
	g := &group{log: from.log, replicas: from.replicas}
	if r.know(from).restored {
		r.reach(copyOfRestored)
	}
	r.fill(from, 2, segmentSize/16)
	g.base = r.settle(from)
	g.possible = g.base
	switch how {
	case atATime:
		time.Sleep(time.Millisecond)
		request.Time = time.Now()
		time.Sleep(time.Millisecond)
		r.awaitBackup(from)
	case latest:
		r.awaitBackup(from)
		g.possible = r.know(from).possible // The backup may have the write that has caused it.
	case afterDrop:
		r.reach(inPlace)
		r.dropForGood(from)
		request = kv.GroupRestore{Name: from.name}
	}
	g.name = request.Name
	g.watched = true
	g.restored = true
	return request, g
}

// restoreGroup calls RestoreGroup, and checks that the outcome agrees with its result.
func (r *run) restoreGroup(from *group, how source, traps []trap) {
	request, g := r.prepare(from, how)
	r.update(func() { r.groups = append(r.groups, g) })
	d := newRound(g, traps)
	r.round.Store(d)
	caller := pick(r, r.running()...)
	h, limit := caller.host.Load(), pick(r, 40*time.Second, 40*time.Second, 4*time.Second)
	r.logf("%s restores %s of %s as %s", caller.name, how, from.name, g.name)
	victim := r.random.IntN(3)
	var result error
	r.operate(d, limit, func(ctx context.Context) {
		var info kv.GroupInfo
		info, result = h.RestoreGroup(context.WithValue(ctx, callKey{}, true), request)
		r.logf("RestoreGroup returns the voters %v, %v", info.Voters, result)
		if result == nil {
			r.noteSuccess(g, info, victim)
		}
	})
	r.endure(d, func() bool { return true })
	if !r.checkOutcome(g, result) {
		r.forget(g)
		r.checkRecovery()
		r.retry(request, from, g)
	}
	r.checkRecovery()
}

// operate makes an operator's call beside the faults.
func (r *run) operate(d *round, limit time.Duration, call func(context.Context)) {
	d.calls.Add(1)
	r.users.Go(func() {
		defer d.calls.Add(-1)
		ctx, cancel := context.WithTimeout(r.ctx, limit)
		defer cancel()
		call(ctx)
	})
}

func (r *run) noteSuccess(g *group, info kv.GroupInfo, choice int) {
	r.reach(callSucceeded)
	r.update(func() {
		g.id = info.ID
		g.exists = true
	})
	r.aimAtLoader(choice)
}

// aimAtLoader aims the traps of the call's success at a node that has loaded the group.
func (r *run) aimAtLoader(choice int) {
	r.observe(func(d *round) {
		loaders := slices.DeleteFunc(r.running(), func(m *machine) bool { return !d.loaded[m] })
		if len(loaders) > 0 {
			d.arrive(loaders[choice%len(loaders)], success)
		}
	})
}

// checkOutcome reports whether RestoreGroup has created its group.
func (r *run) checkOutcome(g *group, result error) bool {
	if result == nil {
		r.checkNeverEmpty(g)
		return true
	}
	uncertain := errors.Is(result, kv.ErrUncertain)
	if !uncertain {
		r.reach(callFailed)
	}
	if !uncertain && strings.Contains(result.Error(), "can't load it") {
		r.reach(callAbandoned)
	}
	r.await(noService, "waiting for readiness", func(context.Context) error { return r.allReady() })
	info, k := r.lookUp(g.name), r.know(g)
	switch {
	case info == nil && uncertain && len(k.acknowledged) > 0 && !k.mayBeDropped:
		r.fatalf(lostWrite, "%s is gone, and had %v", g.name, k.acknowledged.sorted())
	case info == nil && uncertain:
		r.reach(uncertainUndone)
		return false
	case info == nil:
		return false
	case k.mayBeDropped && uncertain, k.mayBeCreated && r.isEmpty(g), r.keep > 0 && uncertain && r.hasExpired(g):
		r.dropForGood(g)
		return false
	case !uncertain:
		r.fatalf(leftGroup, "%+v, after %v", *info, result)
	}
	r.reach(uncertainDone)
	r.checkNeverEmpty(g)
	return true
}

func (r *run) checkNeverEmpty(g *group) {
	if r.know(g).mayBeDropped {
		return
	}
	r.update(func() { g.mayBeCreated = false })
	if read := r.know(g).seenEmpty; read != "" {
		r.fatalf(partialRead, "%s is empty", read)
	}
}

// isEmpty reports whether a group is the one of a rival's CreateGroup.
func (r *run) isEmpty(g *group) (empty bool) {
	r.await(noService, "reading "+g.name, func(ctx context.Context) error {
		h := r.hostOf(g)
		found, err := r.checkRead(ctx, open(h, g), g, kv.RangeOptions{})
		empty = len(found) == 0
		return err
	})
	return empty
}

// hasExpired reports whether a group waits for data that a prune has removed, which only a drop ends.
func (r *run) hasExpired(g *group) (expired bool) {
	r.await(noService, "waiting for "+g.name, func(context.Context) error {
		x := bridge.Node(r.anyHost().Node()).Loader.State().Named(g.name)
		if x != nil && !x.Waits() {
			return nil
		}
		isGone := func(a catalog.Answer) bool { return strings.Contains(a.Reason, archive.ErrOutOfRange.Error()) }
		if expired = x != nil && slices.ContainsFunc(x.Source.Answers, isGone); !expired {
			return errors.New("it has not started")
		}
		return nil
	})
	return expired
}

// retry repeats a restore that has left no group. Without faults it must succeed, unless its data has expired.
func (r *run) retry(request kv.GroupRestore, from, failed *group) {
	k := r.know(failed)
	if request.From == "" && (k.mayBeCreated || k.mayBeDropped) {
		return // Another dropped group may have had the name since.
	}
	if request.From != "" && request.Time.IsZero() { // The original has taken writes since.
		k.possible = k.possible.with(r.know(from).possible.sorted()...)
	}
	time.Sleep(2 * time.Second) // The users' calls end.
	r.outwaitLostNode()
	g := &group{name: failed.name, log: failed.log, replicas: failed.replicas}
	g.knowledge = knowledge{base: k.base, possible: k.possible, watched: true, restored: true}
	r.update(func() { r.groups = append(r.groups, g) })
	ctx, cancel := context.WithTimeout(r.ctx, patience)
	defer cancel()
	_, err := r.anyHost().RestoreGroup(ctx, request)
	switch {
	case r.keep > 0 && errors.Is(err, archive.ErrOutOfRange):
		r.forget(g)
	case err != nil:
		r.fatalf(noService, "restoring %s again: %v%s", g.name, err, r.describe())
	}
}

func (r *run) outwaitLostNode() {
	if r.hasLostNode {
		time.Sleep(10 * time.Second) // RestoreGroup asks for this while it does not know the node's release.
	}
}

// meddle drops a group that is being restored, or creates one with its name. It does one of those to each group.
func (r *run) meddle(d *round, f fault) {
	g, h := d.group, r.anyHost()
	if g == nil {
		g = pick(r, r.allGroups()...)
	}
	if k := r.know(g); h == nil || k.mayBeDropped || k.mayBeCreated {
		return
	}
	var losses int
	r.update(func() {
		g.mayBeDropped = f == drop
		g.mayBeCreated = f == create || g.creates > 0
		losses = r.losses
	})
	r.operate(d, 10*time.Second, func(ctx context.Context) {
		if f == create {
			_, err := h.CreateGroup(ctx, kv.NewGroup{Name: g.name, Log: g.log, Replicas: 3})
			r.logf("CreateGroup returns %v", err)
			return
		}
		err := h.DropGroup(ctx, g.name)
		r.logf("DropGroup of %s returns %v", g.name, err)
		if d.group == nil && errors.Is(err, kv.ErrNoGroup) {
			r.failf(denied, "dropping %s: %v", g.name, err)
		}
		r.update(func() { g.dropped = err == nil && losses == r.losses })
	})
}

// dropForGood drops a group while there are no faults.
func (r *run) dropForGood(g *group) {
	r.update(func() { g.mayBeDropped = true })
	r.forget(g)
	r.await(noService, "dropping "+g.name, func(ctx context.Context) error {
		if err := r.anyHost().DropGroup(ctx, g.name); !errors.Is(err, kv.ErrNoGroup) {
			return err
		}
		return nil
	})
}
