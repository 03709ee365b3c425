package replacements

import (
	"slices"
	"strings"
	"time"
)

// scenarios take turns by seed.
var scenarios = []struct {
	name       string
	play       func(*run)
	hasArchive bool
}{
	{"switch", (*run).switchName, true},
	{"switch-no-archive", (*run).switchName, false},
	{"hasty", (*run).ignoreReadiness, true},
	{"unreachable", (*run).unreachableOldSide, true},
	{"return", (*run).returnOldVoters, true},
	{"stranger", (*run).anotherSecret, true},
	{"lost-disks", (*run).loseDisks, true},
	{"spares", (*run).keepOnlySpares, true},
	{"rotation", (*run).rotateSecret, true},
	{"split", (*run).unavoidableSplit, true},
	{"split-no-archive", (*run).unavoidableSplit, false},
	{"spares-no-archive", (*run).keepOnlySpares, false},
	{"restored", withAnySize((*run).stopAfterRestore), true},
	{"copy", withAnySize((*run).stopInAnyCopy), true},
	{"close-outage", withAnySize((*run).closeInAnyOutage), true},
	{"rollout-outage", (*run).rollOutInOutage, true},
	{"short-runs", withAnySize((*run).runBrieflyWithAnyRetention), true},
	{"lost-files", withAnySize((*run).loseAnyFiles), true},
	{"new-archive", (*run).addArchive, true},
	{"by-hand", withAnySize((*run).goBackInAnyWay), true},
	{"staging", (*run).copyToAnyStaging, true},
	{"late-calls", withAnySize((*run).completeAnyCallsLate), true},
	// These have the most interleavings, so they get a second turn.
	{"hasty", (*run).ignoreReadiness, true},
	{"return", (*run).returnOldVoters, true},
	{"copy", withAnySize((*run).stopInAnyCopy), true},
	{"late-calls", withAnySize((*run).completeAnyCallsLate), true},
	{"by-hand", withAnySize((*run).goBackInAnyWay), true},
	{"drop", (*run).dropInAnyWay, true},
	{"unshared", (*run).splitArchiveInAnyWay, true},
	{"vanished", withAnySize((*run).unmountInAnyWay), true},
	{"moved", (*run).moveArchive, true},
	{"no-restore", withAnySize((*run).startEmptyInAnyWay), true},
	{"replaced", (*run).switchAfterAnyReplacement, true},
	{"trial", withAnySize((*run).tryBackupInAnyWay), true},
}

// startFirst starts the service for the first time.
func (r *run) startFirst() []*replica {
	old := r.newSide("old", serviceName, firstSecret, r.size)
	r.deploy(old)
	r.expectService(old, bootstrapTime)
	r.firstCluster = old[0].cluster()
	r.alive.Store(&r.firstCluster)
	return old
}

// bootstrap starts the service for the first time, and lets it run until it has a backup.
func (r *run) bootstrap() []*replica {
	old := r.startFirst()
	time.Sleep(backupLag + r.upTo(pick(r, 5*time.Second, 20*time.Second)))
	return old
}

// lose closes or kills replicas without regard to their cluster.
func (r *run) lose(replicas []*replica) {
	began := time.Now()
	cluster := replicas[0].cluster()
	r.alive.Store(nil)
	// A voter that was killed a moment ago may still have its vote, and it never closes.
	voters := replicas[0].store.Group().Members().Configuration
	r.voterWasKilled = slices.ContainsFunc(r.replicas, func(p *replica) bool {
		restarted := slices.ContainsFunc(replicas, func(other *replica) bool { return other.name == p.name })
		return p.killed.Load() && !restarted && p.store != nil && voters.IsVoter(p.store.Host().Node().ID())
	})
	killed := pick(r, 0, 0, 0, 1, len(replicas), len(replicas))
	r.kill(replicas[:killed])
	err := r.close(replicas[killed:])
	if killed > 0 {
		r.stopWasClean = false
		r.excuseUnarchived(cluster, began)
	}
	if err != nil && !r.splitExpected.Load() { // No outage of these runs outlasts the retries.
		r.failf(failedClose, "%v", err)
	}
}

// restoreTime is the bound for a restore after the last stop.
func (r *run) restoreTime() time.Duration {
	if r.stopWasClean && !r.voterWasKilled {
		return startTime
	}
	return startTime + crashTime
}

// replace loses all disks, and expects a restore.
func (r *run) replace(old []*replica, name, secret string) []*replica {
	r.lose(old)
	time.Sleep(r.upTo(pick(r, time.Second, 10*time.Minute)))
	fresh := r.newSide(name, serviceName, secret, r.size)
	r.deploy(fresh)
	r.expectService(fresh, r.restoreTime())
	return fresh
}

// maybeReplaceAgain checks in some runs that the backups of the new side can be restored too.
func (r *run) maybeReplaceAgain(replicas []*replica) {
	if r.bucket != nil && r.oneIn(4) {
		time.Sleep(r.upTo(2 * backupLag))
		r.replace(replicas, "last", replicas[0].side.secret)
	}
}

// handOver closes the old side once the new one is ready.
func (r *run) handOver(old, fresh []*replica) {
	r.expectService(fresh, startTime)
	time.Sleep(r.upTo(5 * time.Second))
	r.expectClose(old, leaveTime)
	r.expectService(fresh, startTime)
}

// switchName is a blue/green deployment.
func (r *run) switchName() {
	old := r.bootstrap()
	r.maybeOutage()
	fresh := r.newSide("new", serviceName, firstSecret, 3)
	r.deploy(fresh)
	r.handOver(old, fresh)
	r.maybeReplaceAgain(fresh)
}

// ignoreReadiness stops the old side at any point of the new side's join.
func (r *run) ignoreReadiness() {
	old := r.bootstrap()
	r.maybeOutage()
	fresh := r.newSide("new", serviceName, firstSecret, 3)
	r.network.publish(serviceName, pick(r, fresh, slices.Concat(old, fresh)))
	early := pick(r, 1, 2, 3, 3, 3)
	r.start(fresh[:early])
	time.Sleep(r.upTo(pick(r, 0, 30*time.Millisecond, 300*time.Millisecond, 2*time.Second, 8*time.Second)))
	r.lose(old)
	r.network.publish(serviceName, fresh)
	r.start(fresh[early:])
	r.expectService(fresh, r.restoreTime()+strandedTime)
	r.maybeReplaceAgain(fresh)
}

// loseDisks loses all disks, sometimes after one alone, and sometimes kills the replicas that restore.
func (r *run) loseDisks() {
	old := r.bootstrap()
	if r.oneIn(3) {
		r.kill(old[:1])
		old[0] = r.newSide("substitute", serviceName, firstSecret, 1)[0]
		r.network.publish(serviceName, old)
		r.start(old[:1])
		r.expectService(old, startTime+strandedTime)
		time.Sleep(backupLag)
	}
	r.maybeOutage()
	if !r.oneIn(3) {
		r.maybeReplaceAgain(r.replace(old, "new", firstSecret))
		return
	}
	r.lose(old)
	fresh := r.newSide("new", serviceName, firstSecret, 3)
	r.deploy(fresh)
	r.awaitRestore(fresh[0].side)
	r.kill(fresh)
	fresh = r.withDisksOf(fresh)
	r.deploy(fresh)
	r.expectService(fresh, r.restoreTime()+claimTime)
}

// awaitRestore returns around the time of a side's restore, or when that is overdue.
func (r *run) awaitRestore(s *side) {
	for began := time.Now(); !s.restoring.Load() && time.Since(began) < patience; {
		time.Sleep(10 * time.Millisecond)
	}
	time.Sleep(r.upTo(40 * r.bucket.delay))
}

// unreachableOldSide starts the new side in another network. Only the archive shows that the old side is alive.
func (r *run) unreachableOldSide() {
	old := r.bootstrap()
	r.network.divide(true)
	r.maybeOutage()
	fresh := r.newSide("new", serviceName, firstSecret, 3)
	r.deploy(fresh)
	time.Sleep(crashTime + r.upTo(crashTime))
	r.expectWaiting(fresh, secondCluster, "archive")
	r.expectService(old, startTime)
	if r.oneIn(3) {
		r.network.divide(false)
		r.handOver(old, fresh)
		return
	}
	r.lose(old)
	r.expectService(fresh, r.restoreTime())
}

// returnOldVoters restarts old voters with their disks before, during or after the restore. Either side may win.
func (r *run) returnOldVoters() {
	old := r.bootstrap()
	r.lose(old)
	allClosed := r.stopWasClean
	divided := r.oneIn(3)
	r.network.divide(divided)
	fresh := r.newSide("new", serviceName, firstSecret, 3)
	r.deploy(fresh)
	if r.oneIn(2) {
		r.awaitRestore(fresh[0].side)
	} else {
		time.Sleep(r.upTo(r.restoreTime()))
	}
	back := r.withDisksOf(old[:pick(r, 1, 2, 3, 3)])
	published := !divided && r.oneIn(2)
	if published {
		r.network.publish(serviceName, slices.Concat(back, fresh))
	}
	r.start(back)
	time.Sleep(startTime)
	// Voters that have moved can only find each other through the name.
	moved := !slices.EqualFunc(back, old[:len(back)], func(a, b *replica) bool { return a.address == b.address })
	if len(back) > 1 && (published || !moved) {
		all := slices.Concat(back, fresh)
		serves := func(p *replica) bool { return r.isReady(p) && r.order(p) == nil }
		if !r.await(claimTime, func() bool { return slices.ContainsFunc(all, serves) }) {
			r.fatalf(noService, "neither side serves:%s", describeAll(all))
		}
	}
	if r.isReady(fresh[0]) && fresh[0].cluster() != r.firstCluster {
		r.checkSuperseded(back)
	}
	r.close(back)
	r.stopWasClean = allClosed
	r.network.publish(serviceName, fresh)
	r.expectService(fresh, r.restoreTime()+strandedTime)
	r.maybeReplaceAgain(fresh)
}

// checkSuperseded checks that old voters take no writes in their old cluster, and report it unless they have left it.
func (r *run) checkSuperseded(back []*replica) {
	_ = r.order(back[0]) // It checks which cluster acknowledges.
	stays := func(p *replica) bool { return p.cluster() == r.firstCluster }
	if !r.await(reportTime, func() bool { return !slices.ContainsFunc(back, stays) || reports(back) }) {
		r.failf(unreported, "%s", describeAll(back))
	}
}

// anotherSecret gives the archive to replicas with another secret, while its owner runs or is stopped.
func (r *run) anotherSecret() {
	old := r.bootstrap()
	stopped := r.oneIn(2)
	if stopped {
		r.lose(old)
	}
	bound := r.restoreTime()
	strangers := r.newSide("stranger", pick(r, serviceName, stagingName), secondSecret, 3)
	r.deploy(strangers)
	time.Sleep(startTime + crashTime)
	r.expectWaiting(strangers, inherited, "secret")
	r.kill(strangers)
	if n := strangers[0].side.archiveWrites.Load(); n > 0 {
		r.failf(inherited, "%d files were written or deleted", n)
	}
	if stopped {
		old = r.newSide("new", serviceName, firstSecret, 3)
		r.deploy(old)
	}
	r.expectService(old, bound)
}

// rotateSecret takes each step of a rotation by a restore, a blue/green deployment or a rolling restart.
func (r *run) rotateSecret() {
	replicas := r.bootstrap()
	for _, next := range []*side{
		{name: "both", seed: serviceName, secret: firstSecret + "," + secondSecret},
		{name: "new", seed: serviceName, secret: secondSecret},
	} {
		switch r.random.IntN(3) {
		case 0:
			replicas = r.replace(replicas, next.name, next.secret)
		case 1:
			fresh := r.newSide(next.name, serviceName, next.secret, 3)
			r.deploy(fresh)
			r.handOver(replicas, fresh)
			replicas = fresh
		default:
			for i, p := range replicas {
				r.close(replicas[i : i+1])
				replicas[i] = r.newReplica(next, p.name, p.disk.KillProcess())
				replicas[i].firstStart = p.firstStart
				r.network.publish(serviceName, replicas)
				r.start(replicas[i : i+1])
				r.expectService(replicas, startTime)
			}
		}
		time.Sleep(backupLag)
	}
	r.maybeReplaceAgain(replicas)
}

// keepOnlySpares scales six replicas to zero, back to three that have no vote, and then up to six again.
func (r *run) keepOnlySpares() {
	all := slices.Concat(r.bootstrap(), r.newSide("extra", serviceName, firstSecret, 3))
	r.network.publish(serviceName, all)
	r.start(all[3:])
	r.expectService(all, startTime)
	time.Sleep(r.upTo(backupLag))
	spares := slices.DeleteFunc(slices.Clone(all), (*replica).votes)
	voters := slices.DeleteFunc(slices.Clone(all), func(p *replica) bool { return !p.votes() })
	var lastVoters []*replica
	if r.oneIn(2) {
		r.alive.Store(nil)
		r.close(all)
		lastVoters = slices.DeleteFunc(slices.Clone(voters), func(v *replica) bool { return hasHandedOver(v, spares) })
	} else {
		// The voters close first. Each hands its vote on, and misses the later writes and moves.
		spares, voters = voters, spares
		for i := range spares {
			r.close(spares[i : i+1])
		}
		r.expectService(voters, startTime)
		r.alive.Store(nil)
		r.close(voters)
		lastVoters = voters
	}
	time.Sleep(r.upTo(10 * time.Minute))
	back := r.withDisksOf(spares)
	r.deploy(back)
	switch {
	case r.bucket != nil:
		r.expectService(back, startTime+strandedTime)
	case 2*len(lastVoters) > len(voters):
		r.expectAdviceToStart(back, lastVoters)
	default:
		// Most votes were moving to the spares. If they have arrived, the spares rightly continue the same cluster.
		r.alive.Store(&r.firstCluster)
		if r.await(startTime, func() bool { return slices.ContainsFunc(back, r.isReady) }) {
			r.expectService(back, startTime)
		}
	}
	time.Sleep(r.upTo(pick(r, 0, backupLag, 3*time.Minute)))
	all = slices.Concat(back, r.withDisksOf(voters))
	r.network.publish(serviceName, all)
	r.start(all[len(back):])
	r.expectService(all, startTime+strandedTime)
	r.maybeReplaceAgain(all)
}

// hasHandedOver reports whether a spare has seen a voter give up its vote. Voters that close early may have the time.
func hasHandedOver(voter *replica, spares []*replica) bool {
	return slices.ContainsFunc(spares, func(p *replica) bool {
		return !p.store.Group().Members().Configuration.IsVoter(voter.store.Host().Node().ID())
	})
}

// expectAdviceToStart checks that each replica waits, and says how to bring back voters that were scaled away.
func (r *run) expectAdviceToStart(replicas, voters []*replica) {
	time.Sleep(startTime + strandedTime)
	for _, p := range replicas {
		r.expectWaiting([]*replica{p}, secondCluster, "scale it up to 6 replicas")
	}
	namesAll := func(p *replica) bool {
		text := p.describe()
		isMissing := func(v *replica) bool { return !strings.Contains(text, string(v.store.Host().Node().ID())) }
		return !slices.ContainsFunc(voters, isMissing)
	}
	if !slices.ContainsFunc(replicas, namesAll) {
		r.failf(unexplained, "expected the names of the last voters in:%s", describeAll(replicas))
	}
}

// unavoidableSplit hides the old side from the new one and from the archive, so that it looks lost. Then the two
// clusters meet: in the archive if there is one, and otherwise at the seed.
func (r *run) unavoidableSplit() {
	old := r.bootstrap()
	r.alive.Store(nil)
	r.splitExpected.Store(true)
	r.network.divide(true)
	old[0].side.cutFromArchive.Store(true)
	fresh := r.newSide("new", serviceName, firstSecret, 3)
	r.deploy(fresh)
	r.expectService(fresh, bootstrapTime)
	takenOver := r.bucket != nil && r.oneIn(8)
	if takenOver {
		r.idle.Store(true)
		time.Sleep(5 * time.Minute)
	}
	r.logf("the clusters can meet")
	r.idle.Store(false)
	r.network.divide(r.bucket != nil)
	old[0].side.cutFromArchive.Store(false)
	r.expectReport(old)
	if takenOver {
		unhealthy := func(p *replica) bool { return p.store.Host().Healthy() != nil }
		if !r.await(reportTime, func() bool { return slices.ContainsFunc(old, unhealthy) }) {
			r.failf(looksHealthy, "%s", describeAll(old))
		}
		time.Sleep(crashTime)
		r.expectService(fresh, startTime) // A cluster that has served for long is never stopped.
		r.restoreAfterSplit(fresh, old)
		return
	}
	r.expectReport(fresh)
	r.expectFenced(fresh)
	r.expectService(old, startTime)
	r.restoreAfterSplit(old, fresh)
}
