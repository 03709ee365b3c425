package replacements

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// copyCause is a reason for which a running cluster uploads a snapshot.
type copyCause struct {
	name string
	// provoke returns the replicas that run afterwards.
	provoke func(*run, []*replica) []*replica
	// incremental is set if the archive has a backup that the cluster's log continues meanwhile.
	incremental bool
}

var (
	newKey        = copyCause{"a new key", (*run).changeKey, true}
	lostFile      = copyCause{"a lost file", (*run).loseDataFile, false}
	manualRestore = copyCause{"a restore by hand", (*run).replaceByHand, false}
	copyCauses    = []copyCause{
		newKey,
		{"a full backup by hand", (*run).backUpInFull, true},
		{"a renewal", (*run).awaitRenewal, true},
		{"a daily snapshot", (*run).resumeNextDay, true},
		lostFile,
		{"the loss of all manifests and data", (*run).loseBackups, false},
		{"a gap", (*run).trimUnarchived, false},
		manualRestore,
	}
)

func (r *run) stopInAnyCopy() {
	length := pick(r, 20*time.Second, 40*time.Second, 80*time.Second) // The last is longer than Close waits.
	r.stopInCopy(pick(r, copyCauses...), length, r.upTo(length+crashLoss))
}

// beginCopy returns a cluster that has just begun a full copy of the given length.
func (r *run) beginCopy(cause copyCause, length time.Duration) []*replica {
	replicas := r.bootstrap()
	r.alive.Store(nil)
	r.logf("%s causes a copy of %v", cause.name, length)
	r.bucket.snapshotTime.Store(int64(length))
	copies := r.bucket.copies.Load()
	replicas = cause.provoke(r, replicas)
	if !r.await(patience, func() bool { return r.bucket.copies.Load() > copies }) {
		r.fatalf(noUpkeep, "no copy begins:%s", describeAll(replicas))
	}
	r.logf("the copy has begun")
	return replicas
}

// stopInCopy stops a busy cluster some time after it has begun a full copy.
func (r *run) stopInCopy(cause copyCause, length, after time.Duration) {
	r.idle.Store(false)
	replicas := r.beginCopy(cause, length)
	if cause.incremental {
		r.watchBackups(after)
		r.replace(replicas, "last", firstSecret)
		return
	}
	// Nothing can be restored until the copy is complete, so only Close can protect the writes.
	if r.oneIn(2) {
		ownerCrashed := cause.name == manualRestore.name && (!r.stopWasClean || r.voterWasKilled)
		time.Sleep(after)
		if r.close(replicas) == nil {
			r.restore("last")
			return
		}
		if ownerCrashed {
			replicas = r.restartAndAskOwner(replicas)
		} else {
			replicas = r.restart(replicas)
		}
	}
	r.finishCopy(replicas, length)
}

// restartAndAskOwner restarts a cluster that was restored by hand and has no backup yet, and waits for its copy to
// begin. The archive's owner has crashed, and may have returned meanwhile. So it must be asked once more.
func (r *run) restartAndAskOwner(stopped []*replica) []*replica {
	began := time.Now()
	copies := r.bucket.copies.Load()
	replicas := r.restart(stopped)
	if !r.await(crashTime, func() bool { return r.bucket.copies.Load() > copies }) {
		r.fatalf(lateBackup, "the copy does not begin again:%s", describeAll(replicas))
	}
	if waited := time.Since(began); waited < answerTime {
		r.failf(hastyTakeover, "the copy begins %v after the restart", waited)
	}
	return replicas
}

// finishCopy requires that a copy of the given length ends, and that the backups then keep up.
func (r *run) finishCopy(replicas []*replica, length time.Duration) {
	time.Sleep(length + backupLag)
	r.watchBackups(crashLoss + backupLag)
	r.replace(replicas, "last", firstSecret)
}

// resumeAfter closes the replicas, and continues with their disks or with empty ones.
func (r *run) resumeAfter(pause time.Duration, replicas []*replica) []*replica {
	r.expectClose(replicas, closeTime)
	time.Sleep(pause)
	if r.oneIn(2) {
		return r.restart(replicas)
	}
	return r.restore("new")
}

func (r *run) resumeNextDay(replicas []*replica) []*replica { return r.resumeAfter(day, replicas) }

func (r *run) awaitRenewal(replicas []*replica) []*replica {
	r.backups.Keep = day
	return r.resumeAfter(day/2, replicas)
}

func (r *run) changeKey(replicas []*replica) []*replica {
	unchanged := func(data []byte) ([]byte, error) { return bytes.Clone(data), nil }
	r.backups.KeyID = "new"
	r.backups.Encrypt = unchanged
	r.backups.Decrypt = unchanged
	return r.resumeAfter(0, replicas)
}

func (r *run) backUpInFull(replicas []*replica) []*replica {
	p := pick(r, replicas...)
	limit := time.Duration(r.bucket.snapshotTime.Load()) + backupLag
	r.services.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), limit)
		defer cancel()
		to := archive.New(storage{r.bucket, p}, archive.Options{})
		_, err := p.store.Host().Backup(ctx, to, archive.BackupOptions{Full: true})
		stopping := slices.ContainsFunc(replicas, func(p *replica) bool { return p.closing.Load() || p.killed.Load() })
		if err != nil && !stopping {
			r.failf(failedBackup, "%v", err)
		}
	})
	return replicas
}

func (r *run) loseDataFile(replicas []*replica) []*replica {
	r.loseFiles([]string{pick(r, r.bucket.find("data/", 0)...)})
	return replicas
}

// loseBackups leaves one file, because an archive without any counts as down (unmountInAnyWay).
func (r *run) loseBackups(replicas []*replica) []*replica {
	r.loseFiles(slices.DeleteFunc(r.bucket.find("", 0), func(name string) bool { return name == "latest" }))
	return replicas
}

// trimUnarchived runs the cluster without its archive, until the logs no longer reach back to the last backup.
func (r *run) trimUnarchived(replicas []*replica) []*replica {
	r.expectClose(replicas, closeTime)
	r.archives = false
	r.trims = true
	replicas = r.restart(replicas)
	archived := replicas[0].store.Group().Committed()
	reachesBack := func(p *replica) bool { return p.store.Group().Ledger().BaseID().Index <= archived }
	var err error
	trimmed := r.await(patience, func() bool {
		_, err = replicas[0].store.Put(r.t.Context(), []byte("filler"), make([]byte, segmentSize/16))
		return err == nil && !slices.ContainsFunc(replicas, reachesBack)
	})
	if !trimmed {
		r.t.Fatalf("the logs are not trimmed; the last write has returned %v", err)
	}
	r.expectClose(replicas, closeTime)
	r.archives = true
	r.trims = false
	return r.restart(replicas)
}

func (r *run) replaceByHand(replicas []*replica) []*replica {
	r.lose(replicas)
	return r.restoreByHand()
}

// restoreByHand continues the service as a single replica, from a directory that an operator has restored.
func (r *run) restoreByHand() []*replica {
	r.size = 1
	manual := r.newSide("manual", serviceName, firstSecret, 1)
	r.restoreDisk(manual[0], kv.RestoreArchiveOptions{})
	r.deploy(manual)
	r.expectService(manual, startTime)
	return manual
}
