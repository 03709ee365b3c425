package replacements

import (
	"testing"
	"time"
)

// playAlone runs a scenario with a busy replica that has no peers, which is the cheapest kind.
func playAlone(t *testing.T, play func(*run)) {
	playOnce(t, func(r *run) {
		r.size = 1
		r.peerless = true
		r.eager = true
		r.idle.Store(false)
		play(r)
	})
}

func TestARestoredClusterContinuesItsArchive(t *testing.T) { playAlone(t, (*run).stopAfterRestore) }

func TestIncrementsContinueDuringAFullCopy(t *testing.T) {
	playAlone(t, func(r *run) { r.stopInCopy(newKey, 40*time.Second, 30*time.Second) })
}

func TestCloseSucceedsDuringALongCopyThatNoWriteNeeds(t *testing.T) {
	playAlone(t, func(r *run) {
		replicas := r.beginCopy(newKey, 2*time.Minute)
		time.Sleep(time.Second)
		r.expectService(replicas, startTime)
		r.expectClose(replicas, closeTime)
		r.restore("last")
	})
}

func TestCloseFinishesTheCopyForALostFile(t *testing.T) {
	playAlone(t, func(r *run) {
		r.idle.Store(true)
		r.expectClose(r.beginCopy(lostFile, 40*time.Second), closeTime)
		r.restore("last")
	})
}

func TestARestoreByHandAsksTheOwnerAgainAfterARestart(t *testing.T) {
	playAlone(t, func(r *run) {
		const length = 80 * time.Second
		crashAndRestore := func(r *run, replicas []*replica) []*replica {
			cluster := replicas[0].cluster()
			r.kill(replicas)
			r.excuseUnarchived(cluster, time.Now())
			return r.restoreByHand()
		}
		replicas := r.beginCopy(copyCause{name: "a restore after a crash", provoke: crashAndRestore}, length)
		if r.close(replicas) == nil {
			r.t.Fatal("expected Close to report that the copy is incomplete")
		}
		r.finishCopy(r.restartAndAskOwner(replicas), length)
	})
}

func TestCloseOutlastsAShortOutage(t *testing.T) {
	playAlone(t, func(r *run) { r.closeInOutage(20 * time.Second) })
}

func TestCloseReportsALongOutage(t *testing.T) {
	playAlone(t, func(r *run) { r.closeInOutage(longOutage) })
}

func TestShortRunsOutliveTheBucketsExpiry(t *testing.T) {
	playAlone(t, func(r *run) {
		r.backups.Keep = 3 * day
		r.runBriefly(true)
	})
}

func TestAnArchiveWithoutManifestsIsNotEmpty(t *testing.T) {
	playAlone(t, func(r *run) { r.loseFilesWhileStopped(r.bootstrap(), "latest manifests/") })
}

func TestAnIdleOwnerSeesTheQuestionOverNFS(t *testing.T) {
	playAlone(t, func(r *run) {
		r.bucket.overNFS = true
		r.idle.Store(true)
		r.bootstrap()
		if p := r.newSide("new", serviceName, firstSecret, 1)[0]; r.open(p) == nil {
			r.failf(secondCluster, "%s", p.describe())
		}
	})
}

func TestANewArchiveDoesNotProveAFirstStart(t *testing.T) {
	playOnce(t, func(r *run) {
		r.dnsTTL = 30 * time.Second
		r.addArchive()
	})
}
