package replacements

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// In these scenarios, empty replicas have an archive, but not RestoreIfEmpty.

const besideArchive violation = "an empty store serves beside its archive"

func (r *run) newSideWithoutRestore(secret string) []*replica {
	fresh := r.newSide("new", serviceName, secret, r.size)
	fresh[0].side.neverRestores = true
	fresh[0].side.clusterID = ""
	return fresh
}

// expectNoCluster starts empty replicas, and checks that they form no cluster, and give a reason with the word in it.
func (r *run) expectNoCluster(fresh []*replica, word string) {
	if r.peerless {
		if err := r.open(fresh[0]); err == nil {
			r.fatalf(besideArchive, "%s", describeAll(fresh))
		} else if !strings.Contains(err.Error(), word) {
			r.failf(unexplained, "expected %q in: %v", word, err)
		}
		fresh[0].stopped.Store(true)
		return
	}
	r.deploy(fresh)
	time.Sleep(bootstrapTime + crashTime)
	if slices.ContainsFunc(fresh, func(p *replica) bool { return p.cluster() != "" }) {
		r.fatalf(besideArchive, "%s", describeAll(fresh))
	}
	r.expectWaiting(fresh, besideArchive, word)
}

func (r *run) startEmptyInAnyWay() { r.startEmpty(r.oneIn(3), r.oneIn(3)) }

// startEmpty loses all disks. The empty replicas wait, until an operator restores the archive or empties it.
func (r *run) startEmpty(outage, beginAnew bool) {
	r.logf("outage: %t, begin anew: %t", outage, beginAnew)
	r.lose(r.bootstrap())
	if r.oneIn(3) { // An older release or an operator has taken the backups.
		r.loseFiles(r.bucket.find("members/", 0))
		r.stopWasClean = false
	}
	bound := r.restoreTime()
	secret := firstSecret
	if beginAnew {
		secret = pick(r, firstSecret, secondSecret)
	}
	fresh := r.newSideWithoutRestore(secret)
	word := "RestoreIfEmpty"
	if outage {
		r.beginOutage(time.Hour)
		word = "may hold one"
	}
	r.expectNoCluster(fresh, word)
	r.endOutage()
	if n := fresh[0].side.archiveWrites.Load(); n > 0 {
		r.failf(besideArchive, "%d files were written or deleted", n)
	}
	if beginAnew {
		r.loseFiles(r.bucket.find("", 0))
		r.discardOrdersAfter(time.Time{})
		bound = bootstrapTime
	}
	if beginAnew && !r.peerless {
		r.expectService(fresh, bound)
		return
	}
	if !r.peerless {
		r.expectClose(fresh, leaveTime)
	}
	fresh[0].side.neverRestores = beginAnew
	fresh = r.withDisksOf(fresh)
	r.deploy(fresh)
	r.expectService(fresh, bound)
}

func TestEmptyReplicasWaitBesideTheirArchive(t *testing.T) {
	for i := range uint64(8) {
		playSeed(t, i+1, func(r *run) {
			r.peerless = i&4 != 0
			if r.peerless {
				r.size = 1
			}
			r.startEmpty(i&1 != 0, i&2 != 0)
		})
	}
}

func TestJoiningAndRestartingNeedNoArchive(t *testing.T) {
	playOnce(t, func(r *run) {
		old := r.bootstrap()
		r.beginOutage(time.Hour)
		fresh := r.newSideWithoutRestore(firstSecret)
		r.deploy(fresh)
		r.handOver(old, fresh)
		r.kill(fresh)
		fresh = r.withDisksOf(fresh)
		r.deploy(fresh)
		r.expectService(fresh, startTime+crashTime)
	})
}

// The first cluster has written its records and some data, but no manifest.
func TestAClusterWithoutABackupCountsOnlyWhileItIsAlive(t *testing.T) {
	playOnce(t, func(r *run) {
		old := r.newSide("old", stagingName, firstSecret, r.size)
		old[0].side.refusedFiles.Store(new("manifests/"))
		r.deploy(old)
		r.expectService(old, bootstrapTime)
		fresh := r.newSideWithoutRestore(firstSecret)
		r.expectNoCluster(fresh, "may be alive")
		r.kill(old)
		r.expectService(fresh, bootstrapTime+crashTime)
	})
}

// The first start has crashed before its first backup, and its disks and its secret are lost.
func TestReplicasSayHowToGetPastAFirstStartWithALostSecret(t *testing.T) {
	playOnce(t, func(r *run) {
		old := r.newSide("old", stagingName, firstSecret, r.size)
		old[0].side.refusedFiles.Store(new("data/"))
		r.deploy(old)
		r.expectService(old, bootstrapTime)
		time.Sleep(2 * time.Second) // The replicas write their records.
		r.kill(old)
		r.discardOrdersAfter(time.Time{})
		fresh := r.newSideWithoutRestore(secondSecret)
		r.expectNoCluster(fresh, "remove the archive's directory")
		r.loseFiles(r.bucket.find("members/", 0))
		r.expectService(fresh, bootstrapTime)
	})
}
