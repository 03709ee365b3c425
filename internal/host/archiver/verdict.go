package archiver

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// This file decides whether empty nodes may replace the archive's cluster. It does no I/O, and reads no clock.

const (
	// A question counts as unanswered after answerPolls of the owner's polls, and at least after minAnswerWait.
	answerPolls   = 4
	minAnswerWait = 5 * time.Second
	// unrecordedWait replaces that for an archive without records. It outlasts a DNS cache of 30 s, because only
	// a call can then show an idle owner.
	unrecordedWait = 31 * time.Second
)

var (
	errMayBeAlive  = errors.New("the archive's cluster may be alive")
	errOtherSecret = fmt.Errorf("%w: it has another secret; give this service its own archive, or add that "+
		`cluster's secret; if the secret is lost and the cluster has stopped, remove the archive's directory %q`,
		archive.ErrOtherCluster, membersDir)
)

// facts are all that the decision depends on.
type facts struct {
	*evidence
	now time.Time
	// expected, secrets and hasPeers come from the node's settings.
	expected Owner
	secrets  []string
	hasPeers bool
	// unwritable is why the question could not be written, or nil.
	unwritable error
	// silent is for how long the archive has shown no new sign of life.
	silent time.Duration
	// found and resolving are the results of witness.Node.Find.
	found, resolving bool
}

// mayReplace returns nil if the archive's cluster is gone, and otherwise why to wait.
func mayReplace(f facts) error {
	if err := f.checkHeir(); err != nil {
		return err
	}
	switch wait := f.neededSilence(); {
	case f.unwritable != nil && !isDenied(f.unwritable) && f.answerWait(f.hasPeers) > 0:
		return f.unwritable // A full or failing archive silences a live owner too.
	case f.found:
		return fmt.Errorf("%w: one of its members answers", errMayBeAlive)
	case f.resolving && wait > 0: // A cluster may show itself only to a call. Every lookup ends within a minute.
		return fmt.Errorf("%w: DNS has not answered yet for the address of one of its members", errMayBeAlive)
	case f.silent < wait && f.unwritable != nil:
		return fmt.Errorf("%w: it can't be asked, so it is replaced once it has not written to the archive "+
			"for %v: %w", errMayBeAlive, wait, f.unwritable)
	case f.silent < wait:
		return fmt.Errorf("%w: it has not stopped cleanly, and no member answers, so it is replaced once it has "+
			"not written to the archive for %v; if it runs, connect the networks or stop it", errMayBeAlive, wait)
	case f.wrote.After(f.now): // A backup with a later time than the restore would prove that the owner is alive.
		return fmt.Errorf("%w: its last backup, of %s, is ahead of this machine's clock; set the clock, or, if "+
			"it is right, restore by hand", errMayBeAlive, f.wrote.UTC().Format(time.RFC3339))
	}
	return nil
}

// checkHeir returns an error if the archive belongs to another service.
func (f facts) checkHeir() error {
	if f.latest != nil {
		if err := f.expected.check(f.latest); err != nil {
			return err
		}
	}
	if !f.acceptsSecrets(f.secrets) {
		return errOtherSecret
	}
	return nil
}

// neededSilence is answerWait, or more if there is no question.
func (f facts) neededSilence() time.Duration {
	switch wait := f.answerWait(f.hasPeers); {
	case f.unwritable == nil:
		return wait
	case wait > 0:
		return unrecordedWait // Only the owner's backups or a call can show it.
	case f.latest != nil:
		return minAnswerWait // A passing failure must not lead to a restore without a claim.
	}
	return 0
}

// isDenied reports whether a write has failed for lack of rights.
func isDenied(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS)
}

// answerWait returns for how long the owner must be silent to count as gone.
func (e *evidence) answerWait(hasPeers bool) time.Duration {
	if e.hasStopped() {
		return 0
	}
	if len(e.clusters) == 0 {
		continuous := func(g archive.GroupRanges) bool { return g.Writer != "" }
		if hasPeers || e.latest == nil || slices.ContainsFunc(lastSeries(e.latest).Groups, continuous) {
			return unrecordedWait
		}
		return 0 // The backups were taken by hand and nobody can call, so waiting would show nothing.
	}
	wait := minAnswerWait
	if len(e.clusters) == 1 && e.clusters[e.owner].haveLeft(nil) && e.ranAfterRecords() {
		return unrecordedWait
	}
	for _, rs := range e.clusters {
		for _, r := range rs {
			wait = max(wait, answerPolls*min(r.Poll, defaultInterval))
		}
	}
	return wait
}
