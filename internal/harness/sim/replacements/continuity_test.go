package replacements

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// These scenarios check that the archive has the acknowledged writes at every moment of a cluster's life.

const (
	day = 24 * time.Hour
	// longOutage outlasts the retries of a last backup.
	longOutage = time.Hour
)

// chooseSize selects three replicas, a single one, or a single one without a peer port.
func (r *run) chooseSize() {
	r.size = pick(r, 1, 1, 3)
	r.peerless = r.size == 1 && r.oneIn(2)
	r.logf("replicas: %d, without a peer port: %t", r.size, r.peerless)
}

// withAnySize makes a scenario begin with chooseSize.
func withAnySize(play func(*run)) func(*run) {
	return func(r *run) {
		r.chooseSize()
		play(r)
	}
}

// restore starts empty replicas after the last stop, and expects them to serve.
func (r *run) restore(name string) []*replica {
	fresh := r.newSide(name, serviceName, firstSecret, r.size)
	r.deploy(fresh)
	r.expectService(fresh, r.restoreTime())
	return fresh
}

// restart starts stopped replicas with their disks and the run's current settings.
func (r *run) restart(stopped []*replica) []*replica {
	back := r.withDisksOf(stopped)
	r.deploy(back)
	r.expectService(back, startTime)
	return back
}

// stopAfterRestore stops restored clusters at any age. A full copy would take longer than Close waits.
func (r *run) stopAfterRestore() {
	replicas := r.bootstrap()
	r.bucket.snapshotTime.Store(int64(2 * time.Minute))
	copies := r.bucket.copies.Load()
	for _, name := range []string{"second", "third"} {
		replicas = r.replace(replicas, name, firstSecret)
		r.watchBackups(r.upTo(pick(r, 0, backupLag, 30*time.Second)))
	}
	if r.size == 1 && r.oneIn(4) {
		r.watchBackups(5 * time.Minute) // The cluster ceases to be young.
	}
	if r.bucket.copies.Load() > copies {
		r.failf(needlessCopy, "a restored cluster has uploaded a snapshot")
	}
	r.replace(replicas, "last", firstSecret)
}

func (r *run) closeInAnyOutage() {
	r.closeInOutage(pick(r, time.Second, r.upTo(40*time.Second), longOutage))
}

// closeInOutage closes all replicas, together or in turn, while the archive fails.
func (r *run) closeInOutage(length time.Duration) {
	old := r.bootstrap()
	if r.oneIn(3) {
		old = r.replace(old, "second", firstSecret)
	}
	before := r.upTo(pick(r, 0, backupLag))
	r.beginOutage(before + length)
	time.Sleep(before)
	r.expectService(old, startTime)
	r.alive.Store(nil)
	var failed bool
	for batch := range slices.Chunk(old, pick(r, 1, 2, 3, 3)) {
		if length < longOutage {
			r.expectClose(batch, closeTime)
		} else if r.close(batch) != nil {
			failed = true
		}
	}
	r.endOutage()
	if failed { // The error tells the operator to keep the disks.
		r.expectClose(r.restart(old), closeTime)
	}
	r.stopWasClean = false // The outage may have kept a replica from recording its stop.
	r.restore("new")
}

// rollOutInOutage replaces or restarts all replicas while the archive fails.
func (r *run) rollOutInOutage() {
	replicas := r.bootstrap()
	r.beginOutage(longOutage)
	switch r.random.IntN(3) {
	case 0:
		fresh := r.newSide("new", serviceName, firstSecret, 3)
		r.deploy(fresh)
		r.expectService(fresh, startTime)
		r.expectClose(replicas, leaveTime)
		replicas = fresh
	case 1:
		for _, p := range r.newSide("new", serviceName, firstSecret, 3) {
			replicas = append(replicas, p)
			r.network.publish(serviceName, replicas)
			r.start(replicas[3:])
			r.expectService(replicas, startTime)
			r.expectClose(replicas[:1], leaveTime)
			replicas = replicas[1:]
		}
	default:
		for i := range replicas {
			r.expectClose(replicas[i:i+1], leaveTime)
			replicas[i] = r.withDisksOf(replicas[i : i+1])[0]
			r.network.publish(serviceName, replicas)
			r.start(replicas[i : i+1])
			r.expectService(replicas, startTime)
		}
	}
	r.expectService(replicas, startTime)
	r.endOutage()
	r.watchBackups(r.upTo(pick(r, 0, 2*crashLoss)))
	r.lose(replicas)
	r.stopWasClean = false // The archive may still list the former voters.
	r.restore("last")
}

// addArchive is a blue/green deployment whose new side is the first to have an archive.
func (r *run) addArchive() {
	r.archives = false
	old := r.bootstrap()
	r.archives = true
	fresh := r.newSide("new", serviceName, firstSecret, 3)
	fresh[0].side.clusterID = ""
	for _, p := range old {
		p.dns.keepFor(r.dnsTTL)
	}
	for _, p := range fresh {
		p.dns.keepFor(0)
	}
	r.deploy(fresh)
	r.handOver(old, fresh)
	time.Sleep(backupLag)
	r.maybeReplaceAgain(fresh)
}

func (r *run) runBrieflyWithAnyRetention() {
	r.backups.Keep = pick(r, 0, 3*day, 3*day)
	r.runBriefly(r.backups.Keep > 0 && r.oneIn(2))
}

// runBriefly is a job that opens its store every other day, writes and closes. The bucket may expire old files.
func (r *run) runBriefly(expires bool) {
	const pause = 2 * day
	keep := r.backups.Keep
	keepsDisks := r.oneIn(4)
	uptime := pick(r, 0, 0, backupLag)
	r.logf("Keep: %v, files expire: %t, disks stay: %t", keep, expires, keepsDisks)
	replicas := r.startFirst()
	r.alive.Store(nil)
	for range 6 {
		time.Sleep(r.upTo(uptime))
		r.expectClose(replicas, closeTime)
		r.bucket.snapshotTime.Store(int64(r.upTo(10 * time.Second)))
		if len(r.bucket.find(".snapshot", 0)) == len(r.bucket.find(".snapshot", day)) {
			r.failf(noUpkeep, "the run has left no snapshot")
		}
		// Prune keeps the last copy from before the retention period.
		if old := r.bucket.find("data/", keep+2*pause); keep > 0 && len(old) > 0 {
			r.failf(noUpkeep, "the run has not pruned %v", old)
		}
		time.Sleep(pause)
		if expires {
			r.loseFiles(r.bucket.find("", 2*keep))
		}
		if keepsDisks {
			replicas = r.restart(replicas)
		} else {
			replicas = r.restore("job")
		}
	}
	r.expectClose(replicas, closeTime)
	r.restoreByHand()
}

func (r *run) loseAnyFiles() {
	old := r.bootstrap()
	if r.oneIn(2) {
		old = r.replace(old, "second", firstSecret)
	}
	r.loseFilesWhileStopped(old, pick(r, "", "", "data/", ".log", ".snapshot", "latest", "manifests/",
		"latest manifests/", "latest manifests/ data/", "latest manifests/ members/"))
}

// loseFilesWhileStopped removes the files whose names contain one of the words, or any one file if there are none.
// New replicas must have all orders, or refuse to serve.
func (r *run) loseFilesWhileStopped(old []*replica, words string) {
	r.alive.Store(nil)
	r.expectClose(old, closeTime)
	time.Sleep(pick(r, 0, 2*day))
	if words == "" {
		r.loseFiles([]string{pick(r, r.bucket.find("", 0)...)})
	}
	for word := range strings.FieldsSeq(words) {
		r.loseFiles(r.bucket.find(word, 0))
	}
	fresh := r.newSide("new", serviceName, firstSecret, r.size)
	fresh[0].side.clusterID = ""
	if r.peerless {
		if err := r.open(fresh[0]); err == nil {
			r.expectService(fresh, startTime)
		} else if !strings.Contains(err.Error(), "archive") {
			r.failf(unexplained, "Open: %v", err)
		}
		return
	}
	r.deploy(fresh)
	if r.await(bootstrapTime, func() bool { return slices.ContainsFunc(fresh, r.isReady) }) {
		r.expectService(fresh, startTime)
	} else {
		r.expectWaiting(fresh, lateService, "archive")
	}
}

// restoreAfterSplit stops both clusters of a decided split, and expects a restore of the winner's history alone.
func (r *run) restoreAfterSplit(winner, loser []*replica) {
	if r.bucket == nil {
		return
	}
	time.Sleep(backupLag)
	kept := r.readOrders(winner[0])
	for _, replicas := range pick(r, [][]*replica{winner, loser}, [][]*replica{loser, winner}) {
		r.lose(replicas)
	}
	r.mu.Lock()
	for _, o := range r.orders {
		if o.by.side == loser[0].side {
			o.discarded = !kept[o.key]
			o.excused = o.discarded
		}
	}
	r.mu.Unlock()
	r.splitExpected.Store(false)
	r.stopWasClean = false // One of the two may have crashed.
	r.restore("last")
}

// watchBackups lets time pass, and checks every second that a crash would lose only the latest orders of that time.
func (r *run) watchBackups(length time.Duration) {
	began := time.Now()
	time.Sleep(length % time.Second)
	for ; time.Since(began) < length; time.Sleep(time.Second) {
		due := r.lastOrderBefore(time.Now().Add(-crashLoss))
		if due == nil || due.at.Before(began) {
			continue
		}
		catalog, err := archive.New(r.operatorStorage(), archive.Options{}).Open(context.Background())
		if err != nil {
			r.fatalf(lateBackup, "%v", err)
		}
		ranges := catalog.Series[len(catalog.Series)-1].Groups[0].Ranges
		if ranges[len(ranges)-1].LastRevision < int64(due.revision) {
			r.failf(lateBackup, "%s, which %s acknowledged at %v", due.key, due.by.name, due.at.Sub(r.began))
		}
	}
}

func (r *run) lastOrderBefore(limit time.Time) *order {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, o := range slices.Backward(r.orders) {
		if o.at.Before(limit) {
			return o
		}
	}
	return nil
}
