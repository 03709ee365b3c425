package replacements

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// In these scenarios, an operator restores the archive.

func (r *run) operatorArchive() *archive.Archive {
	return archive.New(r.operatorStorage(), archive.Options{})
}

func (r *run) restoreDisk(p *replica, opts kv.RestoreArchiveOptions) {
	opts.Dir = dataDir
	opts.FS = p.disk
	p.firstStart = opts.Time
	if _, err := kv.RestoreArchive(r.t.Context(), r.operatorArchive(), opts); err != nil {
		r.fatalf(noService, "restoring by hand: %v", err)
	}
}

func (r *run) takeOver(p *replica) {
	_, err := p.store.Host().Backup(r.t.Context(), r.operatorArchive(), archive.BackupOptions{TakeOver: true})
	if err != nil {
		r.fatalf(failedBackup, "%v", err)
	}
}

// makeMistake returns an idle service, and a time before its last orders, which are archived.
func (r *run) makeMistake() (replicas []*replica, before time.Time) {
	replicas = r.bootstrap()
	r.idle.Store(true)
	time.Sleep(backupLag)
	before = time.Now()
	time.Sleep(time.Second)
	r.expectService(replicas, startTime)
	time.Sleep(backupLag)
	r.alive.Store(nil)
	return replicas, before
}

func (r *run) discardOrdersAfter(limit time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, o := range r.orders {
		o.discarded = o.at.After(limit)
		o.excused = o.discarded
	}
}

// obstacle is what keeps a restore by hand from reaching the archive at once.
type obstacle string

const (
	noObstacle       obstacle = "none"
	crashedOwner     obstacle = "the owner has crashed"
	slowCopy         obstacle = "the copy is slow"
	longCopy         obstacle = "the copy outlasts Close"
	archiveDown      obstacle = "the archive is down"
	archiveReadOnly  obstacle = "the archive is read-only"
	ownerRanOn       obstacle = "the owner has written after the restore"
	noRestoreIfEmpty obstacle = "RestoreIfEmpty is off"
	looksLikeACopy   obstacle = "RestoreIfEmpty is off, and the owner has crashed"
)

var (
	// Close has to overcome the passing obstacles, and may report the others.
	passingObstacles = []obstacle{noObstacle, crashedOwner, slowCopy, noRestoreIfEmpty, looksLikeACopy}
	obstacles        = append(passingObstacles, longCopy, archiveDown, archiveReadOnly, ownerRanOn)
)

func (r *run) goBackInAnyWay() {
	r.goBack(pick(r, obstacles...), r.upTo(pick(r, 0, time.Second, 30*time.Second)), r.oneIn(6))
}

// goBack restores the time before a mistake in a job that writes nothing. Once the job has closed without an error,
// empty replicas must come back without the mistake. After a rehearsal, they must have all orders.
func (r *run) goBack(o obstacle, uptime time.Duration, rehearsal bool) {
	r.logf("obstacle: %s, the job runs for %v, rehearsal: %t", o, uptime, rehearsal)
	old, before := r.makeMistake()
	job := r.newSide("job", serviceName, firstSecret, pick(r, 1, r.size))
	s := job[0].side
	if rehearsal {
		job = job[:1]
		s.clusterID = ""
	}
	target := kv.RestoreArchiveOptions{Time: before, Rehearsal: rehearsal}
	switch o {
	case ownerRanOn:
		r.restoreDisk(job[0], target)
		time.Sleep(time.Second)
		r.expectService(old, startTime)
		r.expectClose(old, closeTime)
	case crashedOwner, looksLikeACopy:
		r.kill(old)
		r.restoreDisk(job[0], target)
	default:
		r.expectClose(old, closeTime)
		r.restoreDisk(job[0], target)
	}
	if !rehearsal {
		r.discardOrdersAfter(before)
	}
	r.obstruct(s, o)
	r.deploy(job)
	time.Sleep(uptime)
	var err error
	for batch := range slices.Chunk(job, pick(r, 1, 3)) {
		err = errors.Join(err, r.close(batch))
	}
	r.obstruct(s, noObstacle)
	if err != nil {
		if rehearsal || slices.Contains(passingObstacles, o) {
			r.failf(failedClose, "%v", err)
		}
		job = r.restart(job)
		r.takeOver(job[0])
		r.expectClose(job, closeTime)
	}
	r.stopWasClean = false // A replica may have closed without a last backup.
	fresh := r.restore("new")
	// A single replica resumes its store before its last backup. Several may lose their quorum too soon for that.
	if paused, _ := isPaused(fresh[0]); paused && len(job) == 1 {
		r.failf(stalledJobs, "the last backup has the pause")
	}
	r.expectJobs(fresh)
}

// obstruct replaces the obstacle that a side's replicas meet.
func (r *run) obstruct(s *side, o obstacle) {
	copyTimes := map[obstacle]time.Duration{slowCopy: 20 * time.Second, longCopy: 2 * time.Minute}
	r.bucket.snapshotTime.Store(int64(copyTimes[o]))
	s.neverRestores = o == noRestoreIfEmpty || o == looksLikeACopy
	s.cutFromArchive.Store(o == archiveDown)
	s.refusedFiles.Store(nil)
	if o == archiveReadOnly {
		s.refusedFiles.Store(new(""))
	}
}

func (r *run) copyToAnyStaging() {
	r.size = pick(r, 1, 1, 3)
	r.copyToStaging(pick(r, secondSecret, secondSecret, ""), pick(r, time.Second, time.Hour), r.oneIn(3))
}

// copyToStaging restores a stopped service by hand for replicas with another secret, or with none.
func (r *run) copyToStaging(secret string, pause time.Duration, takesOver bool) {
	old, before := r.makeMistake()
	r.lose(old)
	time.Sleep(pause)
	production := r.settings
	if secret == "" {
		r.size = 1
		r.peerless = true
	}
	staging := r.newSide("staging", stagingName, secret, r.size)
	r.restoreDisk(staging[0], kv.RestoreArchiveOptions{Time: before})
	r.deploy(staging)
	time.Sleep(startTime + crashTime)
	for _, p := range staging {
		if text := p.describe(); !strings.Contains(text, "another secret") || !strings.Contains(text, "--take-over") {
			r.failf(unexplained, "%s", text)
		}
	}
	if takesOver {
		r.takeOver(staging[0])
		r.discardOrdersAfter(before)
		r.replace(staging, "new", secret)
		return
	}
	if err := r.close(staging); !errors.Is(err, archive.ErrOtherCluster) {
		r.failf(inherited, "Close returns %v", err)
	}
	r.settings = production
	r.stopWasClean = false // Production may have crashed.
	r.restore("new")
}

func TestARestoreByHandSticks(t *testing.T) {
	for _, o := range obstacles {
		t.Run(string(o), func(t *testing.T) {
			playAlone(t, func(r *run) { r.goBack(o, 0, false) })
		})
	}
}

// With this seed, the copy is slow, and two replicas close within a second of joining the restored one.
func TestNewMembersWaitForTheBackupOfARestore(t *testing.T) {
	playSeed(t, 236, withAnySize((*run).goBackInAnyWay))
}

func TestARehearsalClosesCleanly(t *testing.T) {
	playAlone(t, func(r *run) { r.goBack(noObstacle, time.Second, true) })
}

func TestAnotherSecretNeedsATakeover(t *testing.T) {
	for i, secret := range []string{secondSecret, ""} {
		for _, takesOver := range []bool{false, true} {
			t.Run(fmt.Sprint(i, takesOver), func(t *testing.T) {
				playOnce(t, func(r *run) {
					r.size = 1
					r.copyToStaging(secret, time.Hour, takesOver)
				})
			})
		}
	}
}

func TestARestoreByHandMayRotateTheSecret(t *testing.T) {
	playOnce(t, func(r *run) {
		r.size = 1
		old, before := r.makeMistake()
		r.expectClose(old, closeTime)
		job := r.newSide("job", serviceName, secondSecret+","+firstSecret, 1)
		r.restoreDisk(job[0], kv.RestoreArchiveOptions{Time: before})
		r.deploy(job)
		r.expectClose(job, closeTime)
		r.discardOrdersAfter(before)
		fresh := r.newSide("new", serviceName, secondSecret, 1)
		r.deploy(fresh)
		r.expectService(fresh, startTime)
	})
}

func TestAnAutomaticRestoreNeedsNoBackupToClose(t *testing.T) {
	playAlone(t, func(r *run) {
		old, _ := r.makeMistake()
		r.expectClose(old, closeTime)
		fresh := r.newSide("new", serviceName, firstSecret, 1)
		r.obstruct(fresh[0].side, archiveReadOnly)
		r.deploy(fresh)
		r.expectClose(fresh, leaveTime)
	})
}
