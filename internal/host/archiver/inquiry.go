package archiver

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Inquiry finds out whether the archive's cluster is gone, so that empty nodes may replace it
// (docs/internals/adr/0019). A host has one, which outlasts a node that starts over.
type Inquiry struct {
	Archive Options
	Owner   Owner

	// Only the goroutine that calls look uses these.
	silence silence
	// askedAt is when this node last wrote the question, or found that another had.
	askedAt time.Time
	// question is the last one that this node has read or written, or nil. checkedAt is when it last tried to.
	question  *question
	checkedAt time.Time
	// unwritable is why the last question could not be written, or nil.
	unwritable error
	// lookedAt is when the last look began, and lookTime how long its requests to the archive took.
	lookedAt time.Time
	lookTime time.Duration

	// interim is the timeline of an interim archive that a restore would have read, or 0.
	interim atomic.Uint64
	// sawBackup is set once a look has found a backup. readOnly is set if the last such look was denied its question.
	sawBackup, readOnly atomic.Bool

	mu sync.Mutex
	// seen has the last facts, and verdict why they forbid a restore. basis has those that a restore relies on.
	seen, basis facts
	verdict     error
	// readers are those of the restore in progress.
	readers []*archive.Reader
	// unwritten has the claim that a read-only archive has refused, under its timeline.
	unwritten map[uint64]claim
}

// longestGap is the most time between two regular looks. A longer gap is a stall.
const longestGap = 2 * defaultInterval

// finder is witness.Node.Find.
type finder func(ctx context.Context, clusters, addresses []string) (found, resolving bool)

// look reads the archive, and updates the verdict. find may be nil.
func (q *Inquiry) look(ctx context.Context, find finder) error {
	began := time.Now()
	e, verdict := readEvidenceOf(ctx, q.Archive, q.Owner, nil)
	var f facts
	if verdict == nil {
		f = q.gather(ctx, e, began, find)
		verdict = mayReplace(f)
		if e.latest != e.main && !isDenied(f.unwritable) {
			q.interim.Store(e.owner.timeline)
		}
	}
	if ctx.Err() != nil {
		// The node closes or starts over, which says nothing about the owner.
		q.publish(f, ctx.Err())
		return ctx.Err()
	}
	if f.evidence != nil && f.latest != nil {
		q.sawBackup.Store(true)
		q.readOnly.Store(isDenied(f.unwritable))
	}
	if verdict != nil && !errors.Is(verdict, errMayBeAlive) {
		q.silence = silence{} // The owner may have been unable to answer, too.
	}
	q.publish(f, verdict)
	return verdict
}

func (q *Inquiry) publish(f facts, verdict error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.seen = f
	q.verdict = verdict
}

// gather asks for the cluster of the evidence, which was read from the time began on.
func (q *Inquiry) gather(ctx context.Context, e *evidence, began time.Time, find finder) facts {
	f := facts{evidence: e, expected: q.Owner, secrets: secretsOf(q.Owner.TLS), hasPeers: find != nil}
	if f.checkHeir() != nil {
		return f // Another service's archive and members are left alone.
	}
	// After a clean stop, the question shows whether a claim can be written.
	if wait := e.answerWait(f.hasPeers); wait > 0 || e.latest != nil {
		q.ask(ctx, max(wait, minAnswerWait))
	}
	f.unwritable = q.unwritable
	q.noteLook(began, max(f.neededSilence(), minAnswerWait))
	f.silent = q.silence.observe(e.signsOfLife(0), began)
	if f.silent >= f.neededSilence()/2 { // Addresses that are known to be deserted must not delay the restore.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, lookInterval)
		defer cancel()
	}
	if find != nil {
		ids, addresses := e.whereabouts()
		f.found, f.resolving = find(ctx, ids, addresses)
	}
	f.now = time.Now()
	return f
}

// noteLook records the times of a look that has finished its requests. It tells the silence if the archive or this node
// has stalled since the previous look began.
func (q *Inquiry) noteLook(began time.Time, wait time.Duration) {
	if gap := began.Sub(q.lookedAt); gap > longestGap || q.lookTime > wait/2 {
		q.silence.noteStall(gap, began)
	}
	q.lookedAt = began
	q.lookTime = time.Since(began)
}

// ask renews the question often enough for several answers within wait. The replicas share that work, because some
// buckets take only one write a second to a name.
func (q *Inquiry) ask(ctx context.Context, wait time.Duration) {
	age := time.Since(q.askedAt)
	lapsed := age > wait+longestGap
	renewed := q.readQuestion(ctx)
	unwatched := time.Since(q.checkedAt)
	q.checkedAt = time.Now()
	switch {
	case lapsed, isDenied(q.unwritable):
		// Only its own write shows whether this node may claim the archive.
	case unwatched > longestGap:
		// After an outage, a question of its own costs less time than one of unknown age.
	case renewed:
		q.noteAsked(nil)
		// The question may be as old as the previous look, so the owner gets that much longer to answer.
		q.silence.discount = max(q.silence.discount, unwatched)
		return
	case age < wait/answerPolls && q.unwritable == nil:
		return
	}
	next := question{recordVersion, time.Now()}
	err := putJSON(ctx, q.Archive.Storage, questionFile, next)
	if lapsed {
		q.silence = silence{} // Silence proves nothing while nobody asks.
	}
	q.noteAsked(err)
	q.checkedAt = time.Now()
	if err == nil {
		q.question = &next
	}
}

// readQuestion reports whether the question has changed since this node last read or wrote it.
func (q *Inquiry) readQuestion(ctx context.Context) (renewed bool) {
	found, err := getJSON[question](ctx, q.Archive.Storage, questionFile)
	if err != nil {
		q.question = nil // A later change could be of any age.
		return false
	}
	renewed = q.question != nil && found.Version != 0 && !found.Time.Equal(q.question.Time)
	q.question = &found
	return renewed
}

// noteAsked records the result of renewing the question.
func (q *Inquiry) noteAsked(err error) {
	if (err == nil) != (q.unwritable == nil) {
		q.silence = silence{} // An outage has begun or ended, in which the owner may be unable to write, too.
	}
	q.askedAt = time.Now()
	q.unwritable = err
}

// Await blocks a node without peers until it may restore. It fails if the owner stays alive, or can't be checked.
func (q *Inquiry) Await(ctx context.Context, log *slog.Logger) error {
	deadline := time.Now().Add(2 * unrecordedWait)
	for attempt := 0; ; attempt++ {
		verdict := q.look(ctx, nil)
		if !errors.Is(verdict, errMayBeAlive) || !time.Now().Before(deadline) {
			return q.AcceptVerdict()
		}
		if attempt == 0 {
			log.Warn("waiting before the restore", "reason", verdict)
		}
		if err := clock.Sleep(ctx, lookInterval); err != nil {
			return err
		}
	}
}

// KnowsCluster implements witness.Archive.
func (q *Inquiry) KnowsCluster() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.seen.evidence != nil && q.seen.knowsCluster()
}

// AcceptVerdict implements witness.Archive.
func (q *Inquiry) AcceptVerdict() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.verdict == nil {
		q.basis = q.seen
	}
	return q.verdict
}

// Reads names the groups that a restore loads, for its claim.
func (q *Inquiry) Reads(readers []*archive.Reader) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.readers = readers
}

// Claim implements witness.Archive. It writes before it reads, as a returning node does, so at least one of the two
// sees the other.
func (q *Inquiry) Claim(ctx context.Context, timeline raft.Term) error {
	q.mu.Lock()
	basis, readers := q.basis, q.readers
	q.mu.Unlock()
	changed := errors.New("the archive has changed during the restore, so its cluster may be alive")
	if basis.latest == nil {
		return changed
	}
	storage := q.Archive.Storage
	name := claimName(uint64(timeline))
	c := claim{Version: recordVersion, Ancestors: basis.latest.Lineage, Presumed: basis.answerWait(false) > 0}
	c.Nodes = basis.spreadOver()
	c.Ends = map[raft.GroupID]raft.Index{}
	for _, r := range readers {
		c.Ends[r.ID] = r.Last.ID.Index
		if len(r.Damaged) > 0 {
			c.Damaged = append(c.Damaged, r.ID)
		}
	}
	err := q.writeClaim(ctx, name, c)
	if err != nil && basis.unwritable != nil {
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
		if !now.changedSince(basis.evidence) {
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
	// A question makes an owner that was only cut off look for claims. Any that follows the claim will do, such as
	// the one for which the bucket refuses this write.
	before, readErr := getJSON[question](ctx, q.Archive.Storage, questionFile)
	err := putJSON(ctx, q.Archive.Storage, questionFile, question{recordVersion, time.Now()})
	if err == nil || readErr != nil {
		return err
	}
	after, readErr := getJSON[question](ctx, q.Archive.Storage, questionFile)
	if readErr == nil && after.Version != 0 && !after.Time.Equal(before.Time) {
		return nil
	}
	return err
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
