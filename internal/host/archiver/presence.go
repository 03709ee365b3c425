package archiver

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/lookup"
	"github.com/ledgerkv/ledgerkv/internal/cluster/witness"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/node"
)

const (
	// lookInterval is the time between two looks at the archive by a node that waits. It becomes defaultInterval
	// after quickLooks.
	lookInterval = time.Second
	quickLooks   = 2 * time.Minute
	// returnTimeout is how long the archive may delay the start of a node with data. A dead DNS server must not
	// make the archive look unreachable, because the node would then serve without knowing of a successor.
	returnTimeout  = lookup.Failover
	returnAttempts = 3
	// busyPeriod is for how long after a change or a question the cluster counts as busy.
	busyPeriod = time.Minute
	// renewRecordAfter replaces a record that the storage has expired, or that was removed.
	renewRecordAfter = time.Hour
)

// presence is the job that keeps a node's record in the archive, and acts on those of other nodes
// (docs/internals/adr/0019). It is apart from the backups, which can take long.
type presence struct {
	archiver *Archiver
	node     witness.Node
	// replaced is set while the node is held back for a successor.
	replaced atomic.Bool
	// archived is set once the node knows of a backup of its cluster. It stays set, so that the record shows a loss.
	archived atomic.Bool
	// done is closed when the job has ended. Until then, only the job uses the fields below.
	done chan struct{}

	// own is the node's record as last written. It is stale if it has to be written again.
	own   record
	stale bool
	// returning is set until a node that started with data has written its record and then read the archive.
	returning bool
	// leaving is set while the node refuses writes in order to start over.
	leaving bool
	// inherited has the end of each log when the node started.
	inherited map[node.GroupID]node.Index
	// question is the last one that was read.
	question                         question
	polledAt, questionedAt, lookedAt time.Time
	// settledAt is when the node last had all its leaders, or else when it started.
	settledAt time.Time
	rivalry   rivalry
	sharing   sharing
}

// consulted is the witness.Archive of one node.
type consulted struct {
	*Inquiry
	startOver func(reason string)
}

func (c consulted) Abandon(reason error) { c.startOver(reason.Error()) }

// CheckIn begins to keep the node's record. Call it before the groups are opened: with RestoreIfEmpty, it waits for
// returnTimeout at most to learn whether the node's cluster was replaced.
func (a *Archiver) CheckIn() {
	if a.opts.Storage == nil {
		return
	}
	p := &a.presence
	p.archiver = a
	p.node = a.host.Node.Witness
	p.done = make(chan struct{})
	p.returning = keyOf(a.host.Node).id != "" && !a.host.Node.Rehearsal()
	a.recallArchived()
	checked := make(chan struct{})
	if a.opts.RestoreIfEmpty {
		a.host.Inquiry.publish(facts{}, errors.New("reading the archive"))
		a.state.AwaitsFirst.Store(new(a.awaitsFirstBackup))
		p.node.Consult(consulted{a.host.Inquiry, a.host.StartOver})
	}
	a.host.Go("keep the node's record in the archive", func(context.Context) error {
		defer close(p.done)
		for range returnAttempts {
			p.checkReturn(a.host.Closing)
			if !p.returning || clock.Sleep(a.host.Closing, lookInterval/returnAttempts) != nil {
				break
			}
		}
		close(checked)
		p.run(a.host.Closing)
		return nil
	})
	if a.opts.RestoreIfEmpty {
		select {
		case <-checked:
		case <-a.host.Closing.Done():
		case <-time.After(returnTimeout): // An outage of the archive must not stop a restart.
		}
	}
}

func (p *presence) run(ctx context.Context) {
	a := p.archiver
	select {
	case <-a.started:
	case <-ctx.Done():
	}
	p.settledAt = time.Now()
	for ctx.Err() == nil {
		// A cluster's first record is due at once. After that, the catalog may change very often.
		changed := a.host.Node.ClusterChanged()
		if !a.host.Node.Rehearsal() { // A trial must leave the real cluster's archive alone.
			p.turn(ctx)
		}
		if p.own.Index > 0 {
			changed = nil
		}
		select {
		case <-changed:
		case <-time.After(lookInterval):
		case <-ctx.Done():
		}
	}
}

func (p *presence) turn(ctx context.Context) {
	a := p.archiver
	v := p.node.View()
	bound := keyOf(a.host.Node).id != ""
	if !v.Leaderless {
		p.node.SetStranded(false)
	}
	if !v.Leaderless && !p.replaced.Load() && !p.returning {
		p.settledAt = time.Now()
		p.leaving = false
	}
	if bound && !p.returning {
		p.pollQuestion(ctx, v)
		p.keepRecord(ctx, v)
		p.checkSharing(ctx, v)
		p.followRivalry(ctx)
		p.updateFence()
	}
	waitingSince := p.settledAt
	if !bound {
		waitingSince = a.createdAt
	}
	pause := lookInterval
	if time.Since(waitingSince) > quickLooks {
		pause = defaultInterval
	}
	if time.Since(p.lookedAt) < pause {
		return
	}
	p.lookedAt = time.Now()
	p.checkReturn(ctx)
	if !a.opts.RestoreIfEmpty {
		return
	}
	if a.state.RecordProblem.Load() == nil {
		a.host.Inquiry.repeatClaim(ctx, keyOf(a.host.Node).timeline)
	}
	var gone bool
	if v.Newcomer && (!bound || v.Leaderless) {
		gone = a.host.Inquiry.look(ctx, p.node.Find) == nil
	}
	if p.replaced.Load() || (v.Leaderless && time.Since(p.settledAt) >= a.strandedAfter()) {
		p.seekWayOut(ctx, v, gone)
	}
}

// checkReturn writes before it reads, as a restore does, so at least one of the two sees the other.
func (p *presence) checkReturn(ctx context.Context) {
	a := p.archiver
	n := a.host.Node
	if !p.returning {
		return
	}
	before, err := getJSON[record](ctx, a.opts.Storage, keyOf(n).recordName(n.ID()))
	if err == nil || errors.Is(err, errUnreadable) {
		p.own.Last = before.Last
		p.archived.CompareAndSwap(false, before.Version != 0 && !before.Unarchived)
		err = p.write(ctx, witness.View{Members: before.Members, Index: before.Index}, false)
	}
	if a.opts.RestoreIfEmpty {
		began := time.Now()
		e, readErr := readEvidence(ctx, a.opts)
		if readErr == nil {
			p.holdIfReplaced(e, began)
		}
		err = cmp.Or(err, readErr)
	}
	a.report(&a.state.RecordProblem, "recording this node", err)
	p.returning = err != nil
}

func (p *presence) pollInterval() time.Duration {
	return min(max(p.archiver.opts.Interval, lookInterval), defaultInterval)
}

// pauseUnlessBusy returns the time between reads that an idle cluster can mostly do without.
func (p *presence) pauseUnlessBusy() time.Duration {
	if min(p.archiver.unchangedFor(), time.Since(p.questionedAt)) < busyPeriod {
		return p.pollInterval()
	}
	return idleBackupInterval
}

// pollQuestion makes the record stale if empty replicas ask whether the cluster is alive.
func (p *presence) pollQuestion(ctx context.Context, v witness.View) {
	a := p.archiver
	first := a.firstGroup()
	leads := first != nil && first.Role().Ready
	switch {
	case v.Leaderless && v.Newcomer, p.replaced.Load():
		return // This node is no sign of a cluster that could serve.
	case !v.Leaderless && !leads && !a.state.Active.Load():
		p.rivalry.report = ""
		return // One node answers for all.
	}
	pause := p.pollInterval()
	if !leads && !v.Leaderless {
		pause = p.pauseUnlessBusy() // It only stands in for a leader that can't reach the archive.
	}
	if time.Since(p.polledAt) < pause {
		return
	}
	q, err := getJSON[question](ctx, a.opts.Storage, questionFile)
	p.polledAt = time.Now()
	if err != nil {
		return // The backups report an archive that can't be used.
	}
	if q.Version == 0 { // The backups may be gone too, which an idle cluster would not notice for minutes.
		a.recheck.Store(true)
	}
	// NFS would report a missing question as missing for another minute, so the file is created. That may overwrite
	// a real question, and so is answered like one.
	if q.Version == 0 && a.state.RecordProblem.Load() == nil {
		_ = putJSON(ctx, a.opts.Storage, questionFile, question{Version: recordVersion}) // The next poll tries again.
		p.stale = true
		p.rivalry.suspected = true
	}
	if !q.Time.Equal(p.question.Time) {
		p.question = q
		p.questionedAt = time.Now()
		p.stale = true
		p.rivalry.suspected = true
	}
	// Until its first backup, only the records keep a restore's claim from lapsing.
	if a.standing.load() == inherits && a.state.Last.Load() == 0 {
		p.questionedAt = time.Now()
		p.stale = true
	}
	p.lookForCopies(ctx)
}

func (p *presence) keepRecord(ctx context.Context, v witness.View) {
	a := p.archiver
	// The address of a peer also changes when its connection breaks, which is no news.
	same := func(x, y witness.Member) bool {
		return x.ID == y.ID && x.Voter == y.Voter && (v.Leaderless || x.Address == y.Address)
	}
	changed := v.Index != p.own.Index || !slices.EqualFunc(v.Members, p.own.Members, same)
	old := time.Since(p.own.Time) >= a.withinKeep(renewRecordAfter)
	if p.own.Unarchived && p.archived.Load() {
		p.stale = true
	}
	if p.node.RecordWasMissed() && !v.Leaderless { // Without a leader, a new record could be a false sign of life.
		p.stale = true
	}
	if !changed && !old && !p.stale && slices.Equal(p.own.Secrets, secretsOf(a.host.Settings.TLS)) {
		return
	}
	err := p.write(ctx, v, false)
	if ctx.Err() == nil {
		a.report(&a.state.RecordProblem, "recording this node", err)
	}
	if first := a.firstGroup(); err == nil && (changed || old) && first != nil && first.Role().Ready {
		a.removeDeparted(ctx, v)
	}
}

func (p *presence) write(ctx context.Context, v witness.View, closed bool) error {
	a := p.archiver
	n := a.host.Node
	next := record{
		Version: recordVersion, Node: n.ID(), Time: time.Now(), Members: v.Members, Index: v.Index,
		Secrets: secretsOf(a.host.Settings.TLS), Poll: p.pollInterval(), Listens: true,
		Closed: closed, Last: p.own.Last,
	}
	next.Unarchived = !p.archived.Load()
	err := putJSON(ctx, a.storage, keyOf(n).recordName(n.ID()), next)
	if err == nil {
		p.node.NoteRecord()
		p.own = next
		p.stale = false
	}
	return err
}

// renewWhileClosing keeps writing the record after the job has ended, until stop is called. Otherwise empty replicas
// could take a slow last backup for a crash, and restore without it.
func (p *presence) renewWhileClosing(ctx context.Context) (stop func()) {
	renewing, cancel := context.WithCancel(ctx)
	var renewer sync.WaitGroup
	renewer.Go(func() {
		v := p.node.View()
		if p.own.Time.IsZero() || p.replaced.Load() || (v.Leaderless && v.Newcomer) {
			return // This node is no sign of a cluster that could serve.
		}
		for clock.Sleep(renewing, p.pollInterval()) == nil {
			// A canceled write could land after recordClose, so stop waits for it.
			_ = p.write(ctx, p.node.View(), false) // The backup reports a failing archive.
		}
	})
	return func() {
		cancel()
		renewer.Wait()
	}
}

// recordClose records that the node has closed. REQUIRES: it is drained, and its last backup has succeeded.
func (p *presence) recordClose(ctx context.Context) error {
	n := p.archiver.host.Node
	if keyOf(n).id == "" || n.Rehearsal() {
		return nil
	}
	p.own.Last = logEnds(n)
	err := p.write(ctx, p.node.View(), true)
	if err == nil {
		p.archiver.tidyAtClose(ctx)
	}
	return err
}

func logEnds(n *instance.Node) map[node.GroupID]node.Index {
	ends := map[node.GroupID]node.Index{}
	for _, g := range n.Groups() {
		ends[g.ID()] = g.Ledger().Last().Index
	}
	return ends
}
