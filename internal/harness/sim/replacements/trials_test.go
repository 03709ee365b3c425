package replacements

import (
	"context"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/kv"
)

// In these scenarios, somebody tries the backup of a service that keeps running.

// trialKind is how a trial is restored, and which archive it is given.
type trialKind string

const (
	byHandWithSameArchive trialKind = "by hand, with the service's archive"
	byHandWithNewArchive  trialKind = "by hand, with an empty archive"
	byHandWithCopy        trialKind = "by hand, with a copy"
	automaticWithCopy     trialKind = "automatically, from a copy"
)

var trialKinds = []trialKind{byHandWithSameArchive, byHandWithNewArchive, byHandWithCopy, automaticWithCopy}

// silenceTime outlasts the silence after which an archive without records is taken over.
const silenceTime = 5 * time.Minute

// isPaused reports whether a replica's store keeps its jobs from running. known is false if it can't be read.
func isPaused(p *replica) (paused, known bool) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	paused, _, err := consumerkeys.StorePaused(ctx, p.store)
	return paused, err == nil
}

func runsJobs(p *replica) bool {
	paused, known := isPaused(p)
	return known && !paused
}

// expectJobs checks that a cluster which has replaced the service runs its jobs without an operator.
func (r *run) expectJobs(replicas []*replica) {
	if !r.await(startTime+backupLag, func() bool { return runsJobs(replicas[0]) }) {
		r.failf(stalledJobs, "%s", describeAll(replicas))
	}
}

// expectNoJobs checks that a trial becomes ready, and stays paused for some time.
func (r *run) expectNoJobs(trial *replica, length time.Duration) {
	if !r.await(patience, func() bool { return r.isReady(trial) }) {
		r.fatalf(noService, "%s", trial.describe())
	}
	time.Sleep(length)
	if paused, _ := isPaused(trial); !paused {
		r.failf(repeatedJobs, "%s", trial.describe())
	}
}

func (r *run) tryBackupInAnyWay() { r.tryBackup(pick(r, trialKinds...)) }

// tryBackup runs a trial beside the service, and then restores the trial's own archive, if it has one.
func (r *run) tryBackup(kind trialKind) {
	r.logf("the trial is restored %s", kind)
	service, _ := r.makeMistake()
	r.size = 1
	trial := r.newSide("trial", stagingName, firstSecret, 1)
	switch kind {
	case byHandWithNewArchive:
		trial[0].bucket = r.newBucket()
	case byHandWithCopy, automaticWithCopy:
		trial[0].bucket = r.copyWithoutMembers()
	}
	if kind != automaticWithCopy {
		r.restoreDisk(trial[0], kv.RestoreArchiveOptions{})
	}
	r.deploy(trial)
	r.expectNoJobs(trial[0], silenceTime)
	r.expectJobs(service)
	if trial[0].bucket == nil {
		return
	}
	r.expectClose(trial, closeTime)
	again := r.newSide("again", stagingName, firstSecret, 1)
	again[0].bucket = trial[0].bucket
	r.deploy(again)
	r.expectNoJobs(again[0], 2*backupLag)
}

func (r *run) copyWithoutMembers() *bucket {
	r.bucket.mu.Lock()
	files := maps.Clone(r.bucket.files)
	dirs := maps.Clone(r.bucket.dirs)
	r.bucket.mu.Unlock()
	maps.DeleteFunc(files, func(name string, _ file) bool { return strings.HasPrefix(name, "members/") })
	copied := r.newBucket()
	copied.files = files
	copied.dirs = dirs
	return copied
}

func TestATrialRunsNoJobs(t *testing.T) {
	for _, kind := range trialKinds {
		t.Run(string(kind), func(t *testing.T) {
			playOnce(t, func(r *run) {
				r.size = 1
				r.tryBackup(kind)
			})
		})
	}
}

// The restored node is killed as soon as the archive is its own, before it has resumed its store.
func TestThePauseEndsAfterACrashThatFollowsTheTakeover(t *testing.T) {
	for name, keepsDisk := range map[string]bool{"with its disk": true, "with an empty disk": false} {
		t.Run(name, func(t *testing.T) {
			playAlone(t, func(r *run) {
				old, _ := r.makeMistake()
				r.expectClose(old, closeTime)
				job := r.newSide("job", serviceName, firstSecret, 1)
				r.restoreDisk(job[0], kv.RestoreArchiveOptions{})
				r.deploy(job)
				for began := time.Now(); r.archiveOwner() != job[0].cluster(); time.Sleep(10 * time.Millisecond) {
					if time.Since(began) > patience {
						r.fatalf(lateBackup, "%s", describeAll(job))
					}
				}
				if runsJobs(job[0]) {
					r.t.Fatal("the crash comes too late")
				}
				r.kill(job)
				if keepsDisk {
					r.expectJobs(r.restart(job))
				} else {
					r.expectJobs(r.restore("new"))
				}
			})
		})
	}
}

func (r *run) archiveOwner() string {
	c, err := r.operatorArchive().Open(r.t.Context())
	if err != nil {
		return "none"
	}
	return c.Lineage[0]
}
