package archiver

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/raft"
)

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

// Inquiry finds out whether the archive's cluster is gone, so that empty nodes may replace it
// (docs/internals/adr/0019). A host has one, which outlasts a node that starts over.
type Inquiry struct {
	Archive Options
	Owner   Owner

	// Only the goroutine that calls look uses these.
	silence silence
	askedAt time.Time
	// unwritable is why the last question could not be written, or nil.
	unwritable error

	mu sync.Mutex
	// seen is the last evidence, and verdict why it forbids a restore. basis is the evidence that a restore relies on.
	seen, basis *evidence
	verdict     error
	// unwritten has the claim that a read-only archive has refused, under its timeline.
	unwritten map[uint64]claim
}

// finder is witness.Node.Find.
type finder func(ctx context.Context, clusters, addresses []string) (found, resolving bool)

// look reads the archive, and updates the verdict. find may be nil.
func (q *Inquiry) look(ctx context.Context, find finder) error {
	began := time.Now()
	e, verdict := readEvidence(ctx, q.Archive)
	if verdict == nil {
		verdict = q.judge(ctx, e, began, find)
	}
	if ctx.Err() != nil {
		// The node closes or starts over, which says nothing about the owner.
		q.publish(e, ctx.Err())
		return ctx.Err()
	}
	if verdict != nil && !errors.Is(verdict, errMayBeAlive) {
		q.silence = silence{} // The owner may have been unable to answer, too.
	}
	q.publish(e, verdict)
	return verdict
}

func (q *Inquiry) publish(e *evidence, verdict error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.seen = e
	q.verdict = verdict
}

func (q *Inquiry) judge(ctx context.Context, e *evidence, began time.Time, find finder) error {
	if e.latest != nil {
		if err := q.Owner.check(e.latest); err != nil {
			return err
		}
	}
	if !e.acceptsSecrets(secretsOf(q.Owner.TLS)) {
		return errOtherSecret
	}
	wait := e.answerWait(find != nil)
	if wait > 0 || e.latest != nil { // After a clean stop, the question shows whether a claim can be written.
		q.ask(ctx, max(wait, minAnswerWait))
	}
	e.readOnly = q.unwritable != nil
	switch {
	case !e.readOnly:
	case wait > 0 && !isDenied(q.unwritable):
		return q.unwritable // A full or failing archive silences a live owner too.
	case wait > 0:
		wait = unrecordedWait // The owner gets no question, so only its backups or a call can show it.
	case e.latest != nil:
		wait = minAnswerWait // A passing failure must not lead to a restore without a claim.
	}
	silent := q.silence.observe(e.signsOfLife(0), began)
	if silent >= wait/2 { // Addresses that are known to be deserted must not delay the restore.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, lookInterval)
		defer cancel()
	}
	if find != nil {
		ids, addresses := e.whereabouts()
		switch found, resolving := find(ctx, ids, addresses); {
		case found:
			return fmt.Errorf("%w: one of its members answers", errMayBeAlive)
		case resolving && wait > 0: // An idle cluster shows itself only to a call. Every lookup ends within a minute.
			return fmt.Errorf("%w: DNS has not answered yet for the address of one of its members", errMayBeAlive)
		}
	}
	if silent < wait {
		if q.unwritable != nil {
			return fmt.Errorf("%w: it can't be asked, so it is replaced once it has not written to the archive "+
				"for %v: %w", errMayBeAlive, wait, q.unwritable)
		}
		return fmt.Errorf("%w: it has not stopped cleanly, and no member answers, so it is replaced once it has "+
			"not written to the archive for %v; if it runs, connect the networks or stop it", errMayBeAlive, wait)
	}
	// A backup with a later time than the restore would count as proof that the owner is alive.
	if e.wrote.After(time.Now()) {
		return fmt.Errorf("%w: its last backup, of %s, is ahead of this machine's clock; set the clock, or, if "+
			"it is right, restore by hand", errMayBeAlive, e.wrote.UTC().Format(time.RFC3339))
	}
	return nil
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

// ask renews the question often enough for several answers within wait.
func (q *Inquiry) ask(ctx context.Context, wait time.Duration) {
	age := time.Since(q.askedAt)
	if age < wait/answerPolls && q.unwritable == nil {
		return
	}
	err := putJSON(ctx, q.Archive.Storage, questionFile, question{recordVersion, time.Now()})
	q.askedAt = time.Now()
	switch {
	case age > wait+2*defaultInterval: // Looks can be over one interval apart, which is the shortest wait.
		q.silence = silence{} // Silence proves nothing while nobody asks.
	case (err == nil) != (q.unwritable == nil):
		q.silence = silence{} // An outage has begun or ended, in which the owner may be unable to write, too.
	}
	q.unwritable = err
}

// Await blocks a node without peers until it may restore. It fails if the owner stays alive, or can't be checked.
func (q *Inquiry) Await(ctx context.Context, log *slog.Logger) error {
	deadline := time.Now().Add(2 * unrecordedWait)
	for logged := false; errors.Is(q.look(ctx, nil), errMayBeAlive) && time.Now().Before(deadline); logged = true {
		if !logged {
			log.Warn("waiting before the restore", "reason", q.MayReplace())
		}
		if err := clock.Sleep(ctx, lookInterval); err != nil {
			return err
		}
	}
	return q.MayReplace()
}

// KnowsCluster implements witness.Archive.
func (q *Inquiry) KnowsCluster() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.seen != nil && q.seen.knowsCluster()
}

// MayReplace implements witness.Archive.
func (q *Inquiry) MayReplace() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.verdict == nil {
		q.basis = q.seen
	}
	return q.verdict
}

// Claim implements witness.Archive. It writes before it reads, as a returning node does, so at least one of the two
// sees the other.
func (q *Inquiry) Claim(ctx context.Context, timeline raft.Term) error {
	q.mu.Lock()
	basis := q.basis
	q.mu.Unlock()
	changed := errors.New("the archive has changed during the restore, so its cluster may be alive")
	if basis.latest == nil {
		return changed
	}
	storage := q.Archive.Storage
	name := claimName(uint64(timeline))
	c := claim{Version: recordVersion, Ancestors: basis.latest.Lineage, Presumed: basis.answerWait(false) > 0}
	err := q.writeClaim(ctx, name, c)
	if err != nil && basis.readOnly {
		q.mu.Lock()
		q.unwritten = map[uint64]claim{uint64(timeline): c}
		q.mu.Unlock()
		err = nil
	}
	var now *evidence
	if err == nil {
		now, err = readEvidence(ctx, q.Archive)
	}
	if err == nil {
		delete(now.claims, uint64(timeline))
		if !now.changedSince(basis) {
			return nil
		}
		err = changed
	}
	// The storage may deny deletes. If this fails too, the claim lapses.
	return errors.Join(err, putJSON(ctx, storage, name, claim{Version: recordVersion, Withdrawn: true}))
}

func (q *Inquiry) writeClaim(ctx context.Context, name string, c claim) error {
	if err := putJSON(ctx, q.Archive.Storage, name, c); err != nil {
		return err
	}
	// The question makes an owner that was only idle look for claims.
	return putJSON(ctx, q.Archive.Storage, questionFile, question{recordVersion, time.Now()})
}

// repeatClaim tries again to write a claim that the archive has refused. Old voters that return go by it.
func (q *Inquiry) repeatClaim(ctx context.Context, timeline uint64) {
	q.mu.Lock()
	c, refused := q.unwritten[timeline]
	q.mu.Unlock()
	if refused && q.writeClaim(ctx, claimName(timeline), c) == nil {
		q.mu.Lock()
		defer q.mu.Unlock()
		delete(q.unwritten, timeline)
	}
}
