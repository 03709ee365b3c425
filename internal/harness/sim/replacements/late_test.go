package replacements

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// In these scenarios, Puts and Deletes time out, and take effect much later.

// delayCalls makes one in n of the calls late whose file has a word in its name, until stop is called.
func (r *run) delayCalls(word string, n int) (stop func()) {
	r.logf("one in %d calls for %q is late", n, word)
	random := rand.New(rand.NewPCG(r.random.Uint64(), 0))
	r.bucket.mu.Lock()
	defer r.bucket.mu.Unlock()
	r.bucket.isLate = func(name string) bool {
		if word == "manifests/" && strings.HasSuffix(name, ".reserved") {
			return false // A writer whose reservation fails stores no manifest that could be late.
		}
		return strings.Contains(name, word) && random.IntN(n) == 0
	}
	return func() {
		r.bucket.mu.Lock()
		defer r.bucket.mu.Unlock()
		r.bucket.isLate = nil
	}
}

// completeLateCalls lets one in n of the late calls take effect, in any order.
func (r *run) completeLateCalls(n int) {
	r.bucket.mu.Lock()
	defer r.bucket.mu.Unlock()
	calls := r.bucket.late
	r.bucket.late = nil
	for _, i := range r.random.Perm(len(calls)) {
		if r.oneIn(n) {
			calls[i]()
		} else {
			r.bucket.late = append(r.bucket.late, calls[i])
		}
	}
	r.logf("%d of %d late calls take effect", len(calls)-len(r.bucket.late), len(calls))
}

func (r *run) completeAnyCallsLate() {
	r.completeCallsLate(pick(r, "", "", "latest", "manifests/", "members/", "data/"), pick(r, 1, 2, 4), pick(r, 1, 2))
}

// completeCallsLate delays calls of backups, of Prune and of Close. They take effect while the cluster runs, after it
// has stopped, or under its successor. delayed and completed are the n of delayCalls and completeLateCalls.
func (r *run) completeCallsLate(word string, delayed, completed int) {
	r.idle.Store(false)
	replicas := r.bootstrap()
	ctx := r.t.Context()
	// The second copy gives Prune something to remove.
	full := archive.BackupOptions{Full: true}
	if _, err := replicas[0].store.Host().Backup(ctx, r.operatorArchive(), full); err != nil {
		r.fatalf(failedBackup, "%v", err)
	}
	time.Sleep(backupLag)
	stop := r.delayCalls(word, delayed)
	time.Sleep(r.upTo(2 * backupLag))
	_, err := r.operatorArchive().Prune(ctx, 0)
	r.logf("Prune returns %v", err)
	_ = r.close(replicas) // The replicas keep their disks.
	stop()
	replicas = r.restart(replicas)
	time.Sleep(backupLag)
	if completed > 1 {
		r.completeLateCalls(completed)
		r.watchBackups(crashLoss + backupLag)
	}
	r.alive.Store(nil)
	r.expectClose(replicas, closeTime)
	r.completeLateCalls(completed)
	fresh := r.newSide("new", serviceName, firstSecret, r.size)
	r.deploy(fresh)
	r.expectService(fresh, startTime+crashTime) // A late record hides the clean stop.
	time.Sleep(r.upTo(backupLag))
	r.completeLateCalls(1)
	r.expectClose(fresh, closeTime)
	_, err = r.operatorArchive().Prune(ctx, 0) // It finishes the interrupted one.
	if err == nil {
		_, err = r.operatorArchive().Verify(ctx)
	}
	if err != nil {
		r.failf(damaged, "%v", err)
	}
	r.restore("last")
}

func TestALateManifestHidesNoBackup(t *testing.T) {
	playAlone(t, func(r *run) { r.completeCallsLate("manifests/", 1, 1) })
}

func TestALateRecordOfAStopDoesNotReplaceARunningCluster(t *testing.T) {
	playAlone(t, func(r *run) {
		r.idle.Store(true)
		old := r.bootstrap()
		stop := r.delayCalls("members/", 1)
		r.expectClose(old, closeTime)
		stop()
		r.restart(old)
		time.Sleep(backupLag)
		r.completeLateCalls(1)
		if p := r.newSide("new", serviceName, firstSecret, 1)[0]; r.open(p) == nil {
			r.failf(secondCluster, "%s", p.describe())
		}
	})
}

func TestAClaimThatArrivesAfterItsWithdrawalLapses(t *testing.T) {
	playAlone(t, func(r *run) {
		old := r.bootstrap()
		r.expectClose(old, closeTime)
		stop := r.delayCalls("claim", 1)
		if p := r.newSide("new", serviceName, firstSecret, 1)[0]; r.open(p) == nil {
			r.fatalf(secondCluster, "%s", p.describe())
		}
		stop()
		r.bucket.late = r.bucket.late[:1] // The claim would overwrite the withdrawal.
		r.completeLateCalls(1)
		back := r.withDisksOf(old)
		r.deploy(back)
		r.expectService(back, claimTime+startTime)
	})
}
