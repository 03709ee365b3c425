package replacements

import (
	"testing"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/node"
)

func TestARestoreWaitsForASlowLastBackup(t *testing.T) {
	playOnce(t, func(r *run) {
		r.idle.Store(false)
		old := r.bootstrap()
		r.network.divide(true)
		fresh := r.newSide("new", serviceName, firstSecret, 3)
		r.deploy(fresh)
		time.Sleep(startTime)
		old[0].side.readTime.Store(int64(3 * time.Second))
		if err := r.order(old[0]); err != nil {
			t.Error(err)
		}
		// The upkeep after a last backup has no time limit, so closeTime holds only if its reads are quick.
		defer time.AfterFunc(closeTime-leaveTime, func() { old[0].side.readTime.Store(0) }).Stop()
		r.close(old)
		r.alive.Store(nil)
		r.expectService(fresh, startTime+crashTime)
	})
}

func TestARestoredClusterServesIfItsBackupsFail(t *testing.T) {
	playOnce(t, func(r *run) {
		old := r.bootstrap()
		r.alive.Store(nil)
		r.close(old)
		fresh := r.newSide("new", serviceName, firstSecret, 3)
		fresh[0].side.refusedFiles.Store(new("data/"))
		r.deploy(fresh)
		r.expectService(fresh, startTime+25*time.Second)
	})
}

func TestAReadOnlyArchiveIsRestoredOnceItsClusterIsGone(t *testing.T) {
	playOnce(t, func(r *run) {
		r.idle.Store(false)
		old := r.bootstrap()
		r.network.divide(true)
		fresh := r.newSide("new", serviceName, firstSecret, 3)
		fresh[0].side.refusedFiles.Store(new(""))
		r.deploy(fresh)
		time.Sleep(startTime + crashTime)
		r.expectWaiting(fresh, secondCluster, "archive")
		r.alive.Store(nil)
		r.close(old)
		r.expectService(fresh, startTime+5*time.Second)

		fresh[0].side.refusedFiles.Store(nil)
		time.Sleep(backupLag)
		back := r.withDisksOf(old[:1])
		r.start(back)
		if bridge.Node(back[0].store.Host().Node()).Fenced() == nil {
			r.failf(secondCluster, "an old voter does not know of its successor: %s", back[0].describe())
		}
	})
}

func TestFoundersWaitForASlowFirstElection(t *testing.T) {
	playOnce(t, func(r *run) {
		r.network.starved.Store(true)
		founders := r.newSide("old", serviceName, firstSecret, 3)
		r.deploy(founders)
		nodes := map[*replica]*node.Node{}
		for _, p := range founders {
			nodes[p] = p.store.Host().Node()
		}
		time.Sleep(bootstrapTime + crashTime)
		r.network.starved.Store(false)
		for p, first := range nodes {
			if p.store.Host().Node() != first {
				r.failf(startedOver, "%s", p.describe())
			}
		}
		r.expectService(founders, startTime)
	})
}

func TestAFullArchiveDoesNotMakeItsClusterLookLost(t *testing.T) {
	playOnce(t, func(r *run) {
		old := r.bootstrap()
		r.network.divide(true)
		fresh := r.newSide("new", serviceName, firstSecret, 3)
		old[0].side.archiveFull.Store(true)
		fresh[0].side.archiveFull.Store(true)
		r.deploy(fresh)
		time.Sleep(startTime + crashTime + 30*time.Second)
		r.expectWaiting(fresh, secondCluster, "no space left")
		old[0].side.archiveFull.Store(false)
	})
}
