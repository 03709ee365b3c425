package replacements

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// In these scenarios, the archive is not where the replicas expect it.

const (
	unnoticed  violation = "a replica does not report that a restore would miss its archive"
	falseAlarm violation = "a replica reports an archive that works"
	strayCopy  violation = "a replica begins a new archive by itself"

	// noticeTime is how long a replica may take to report such an archive, or to stop reporting it.
	noticeTime = 30 * time.Second

	unsharedWords = "don't share one archive"
	vanishedWords = "has vanished"
	anewFile      = "begin-anew"
)

// Location is the same for the storages of one bucket.
func (s storage) Location() string { return fmt.Sprintf("%p", s.bucket) }

func (r *run) newBucket() *bucket {
	return &bucket{delay: r.bucket.delay, overNFS: r.bucket.overNFS, files: map[string]file{}, dirs: map[string]bool{}}
}

// mount replaces the files of a bucket, and returns those that it had.
func (b *bucket) mount(files map[string]file) (before map[string]file) {
	b.mu.Lock()
	defer b.mu.Unlock()
	before = b.files
	b.files = files
	return before
}

func (r *run) expectProblem(replicas []*replica, words ...string) {
	says := func() bool {
		text := describeAll(replicas)
		return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(text, word) })
	}
	if !r.await(noticeTime, says) {
		r.failf(unnoticed, "expected %q in:%s", words, describeAll(replicas))
	}
}

func (r *run) expectNoProblem(replicas []*replica) {
	time.Sleep(noticeTime)
	if text := describeAll(replicas); strings.Contains(text, unsharedWords) || strings.Contains(text, vanishedWords) {
		r.failf(falseAlarm, "%s", text)
	}
}

// closeInBatches returns the errors of Close.
func (r *run) closeInBatches(replicas []*replica, size int) (err error) {
	r.alive.Store(nil)
	for batch := range slices.Chunk(replicas, size) {
		err = errors.Join(err, r.close(batch))
	}
	return err
}

func (r *run) splitArchiveInAnyWay() {
	r.splitArchive(pick(r, 1, 2, 3, 3), r.oneIn(2), pick(r, 1, 2, 3, 3))
}

// splitArchive gives some of three replicas an archive of their own. If they all close without an error, empty
// replicas must find every order in the run's archive.
func (r *run) splitArchive(separate int, awaitsProblem bool, batch int) {
	r.logf("separate archives: %d, replicas close in batches of %d", separate, batch)
	replicas := r.newSide("old", serviceName, firstSecret, r.size)
	for _, i := range r.random.Perm(r.size)[:separate] {
		replicas[i].bucket = r.newBucket()
	}
	r.deploy(replicas)
	r.expectService(replicas, bootstrapTime)
	time.Sleep(2 * time.Second) // The replicas write their records.
	if awaitsProblem {
		for _, p := range replicas {
			r.expectProblem([]*replica{p}, unsharedWords)
		}
		r.expectService(replicas, startTime)
	}
	if r.closeInBatches(replicas, batch) != nil { // The operator keeps the disks, and corrects the settings.
		replicas = r.restart(replicas)
		r.expectNoProblem(replicas)
		r.expectClose(replicas, closeTime)
	}
	r.stopWasClean = false // A replica may have closed with another archive.
	r.restore("new")
}

func (r *run) unmountInAnyWay() { r.unmount(r.oneIn(2), r.oneIn(2), r.oneIn(2)) }

// unmount empties the archive's place while the service runs or is stopped. The operator then mounts the archive
// again or begins anew, perhaps only once Close has failed.
func (r *run) unmount(whileStopped, closes, beginsAnew bool) {
	r.logf("while stopped: %t, closes: %t, begins anew: %t", whileStopped, closes, beginsAnew)
	replicas := r.bootstrap()
	if whileStopped {
		r.lose(replicas)
	}
	volume := r.bucket.mount(map[string]file{})
	if whileStopped {
		replicas = r.restart(replicas)
	}
	r.expectProblem(replicas, vanishedWords, anewFile)
	r.expectService(replicas, startTime)
	if closes {
		if r.closeInBatches(replicas, pick(r, 1, 3)) == nil {
			r.failf(unnoticed, "Close returns nil")
		}
		replicas = r.restart(replicas)
	}
	time.Sleep(backupLag)
	if names := r.bucket.find("manifests/", 0); len(names) > 0 {
		r.failf(strayCopy, "%v", names)
	}
	switch {
	case !beginsAnew:
		r.bucket.mount(volume)
	case r.oneIn(2):
		r.takeOver(replicas[0])
	default:
		if err := r.operatorStorage().Put(r.t.Context(), anewFile, nil); err != nil {
			r.t.Fatal(err)
		}
		time.Sleep(missingFor) // The replicas have looked for that name before.
	}
	if r.oneIn(2) {
		r.expectNoProblem(replicas)
	}
	r.alive.Store(nil)
	r.expectClose(replicas, closeTime)
	r.restore("new")
}

// moveArchive adds an archive, or changes to an empty one, by restarting or replacing one replica at a time.
func (r *run) moveArchive() {
	r.archives = r.oneIn(2)
	keepsDisks := r.oneIn(2)
	r.logf("has an archive: %t, disks stay: %t", r.archives, keepsDisks)
	replicas := r.bootstrap()
	r.archives = true
	r.bucket = r.newBucket()
	for i, p := range r.newSide("moved", serviceName, firstSecret, r.size) {
		if keepsDisks {
			p.stopped.Store(true) // It never starts.
			r.expectClose(replicas[i:i+1], leaveTime)
			p = r.withDisksOf(replicas[i : i+1])[0]
		}
		r.network.publish(serviceName, append(slices.Clone(replicas), p))
		r.start([]*replica{p})
		r.expectService([]*replica{p}, startTime)
		if !keepsDisks {
			r.expectClose(replicas[i:i+1], leaveTime)
		}
		replicas[i] = p
		r.network.publish(serviceName, replicas)
		time.Sleep(r.upTo(pick(r, time.Second, time.Minute)))
	}
	if r.oneIn(2) {
		r.expectNoProblem(replicas)
	}
	r.alive.Store(nil)
	r.expectClose(replicas, closeTime)
	r.stopWasClean = false // The archive may still list the former voters.
	r.restore("last")
}

func TestSeparateArchivesAreReported(t *testing.T) {
	playOnce(t, func(r *run) { r.splitArchive(3, true, 1) })
}

func TestAShortRunWithSeparateArchivesFailsToClose(t *testing.T) {
	playOnce(t, func(r *run) { r.splitArchive(3, false, 3) })
}

func TestAVanishedArchiveCountsAsDown(t *testing.T) {
	for _, whileStopped := range []bool{false, true} {
		for _, beginsAnew := range []bool{false, true} {
			t.Run(fmt.Sprint(whileStopped, beginsAnew), func(t *testing.T) {
				playAlone(t, func(r *run) { r.unmount(whileStopped, true, beginsAnew) })
			})
		}
	}
}

func TestAnArchiveMovesInARollingRestart(t *testing.T) { playOnce(t, (*run).moveArchive) }
