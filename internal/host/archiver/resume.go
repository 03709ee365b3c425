package archiver

import (
	"context"
	"errors"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/streams/consumerkeys"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/internal/store/kvmachine"
	"github.com/ledgerkv/ledgerkv/node"
)

// This file ends the pause with which restored stores begin (docs/internals/adr/0012). The pause names the cluster
// that it waits for, so any node, run or later restore can finish what a crash has interrupted.

// resumeLimit is how long one round of resuming may take.
const resumeLimit = 2 * time.Second

// resumption is a call of ResumeStores. done is closed once it is served.
type resumption struct {
	departure
	done chan struct{}
}

// hasReplaced reports whether a cluster owns the archive of a source. Only the source's records show that it is that
// archive. A copy or a trial's own archive lacks them, and says nothing about whether the source still runs its jobs.
func (e *evidence) hasReplaced(own clusterKey, source string) bool {
	return e != nil && e.main != nil && ownerOf(e.main) == own && e.recordedIDs[source]
}

// showsOwner reports whether the owner has left a record or a claim, which a copy of the archive lacks.
func (e *evidence) showsOwner() bool {
	_, claimed := e.claims[e.owner.timeline]
	return claimed || e.recordedIDs[e.owner.id]
}

// pausedStores returns the replicas that wait for a takeover, each with the cluster whose archive that is.
func (a *Archiver) pausedStores(ctx context.Context) map[*replica.Group]string {
	if a.host.Node.Timeline() == 0 || a.host.Node.Rehearsal() {
		return nil
	}
	paused := map[*replica.Group]string{}
	for _, h := range a.holds {
		if !kvmachine.Runs(h.group) {
			continue
		}
		m := kvmachine.Of(h.group)
		revision := m.Revision()
		if revision == h.resumedAt {
			continue // An idle store costs no read.
		}
		switch source, _, err := consumerkeys.PauseSource(ctx, m); {
		case err != nil: // The health checks report a replica that can't be read.
		case source != "":
			paused[h.group] = source
		default:
			h.resumedAt = revision
		}
	}
	return paused
}

// resumeStores resumes the stores whose source this cluster has replaced. The next call repeats what has failed.
func (a *Archiver) resumeStores(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, resumeLimit)
	defer cancel()
	var receipts []request.Receipt
	for g, source := range a.pausedStores(ctx) {
		if !a.evidence.hasReplaced(keyOf(a.host.Node), source) || g.Role().Leader == "" {
			continue
		}
		entry := kvmachine.AppendTxn(nil, consumerkeys.EndPause(source))
		if receipt, err := g.Append(ctx, replica.AppendOptions{Forward: true, Async: true}, entry); err == nil {
			receipts = append(receipts, receipt)
		}
	}
	var failed error
	for _, receipt := range receipts {
		failed = errors.Join(failed, receipt.Wait(ctx))
	}
	if len(receipts) > 0 && failed == nil {
		a.log.Info("the cluster has taken its archive over, so its stores run their jobs", "stores", len(receipts))
	}
}

// ResumeStores lets a closing node take the archive over while it can still write, so that its last backup has the end
// of the pause. It returns at once if no store waits for that. ctx and asOf are as for Finish. Call it at most once,
// after Host.Closing has ended and before the node's Drain.
func (a *Archiver) ResumeStores(ctx context.Context, asOf time.Time) {
	if a.host.Node.Timeline() == 0 {
		return
	}
	r := &resumption{departure: departure{ctx: ctx, asOf: asOf}, done: make(chan struct{})}
	a.resuming <- r
	select {
	case <-r.done:
	case <-a.done:
	case <-ctx.Done():
	}
}

// serveResumption reports no failure, because the last backup meets it again.
func (a *Archiver) serveResumption(ctx context.Context, r *resumption) {
	defer close(r.done)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.ctx, cancel)()
	a.moveHolds()
	if a.lacksRestore() {
		a.awaitFirstEntries(ctx)
	}
	if len(a.pausedStores(ctx)) == 0 {
		return
	}
	if a.standing.load() != owns {
		r.writes = map[node.GroupID]node.Index{}
		for id, h := range a.holds {
			r.writes[id] = lastChange(h.group)
		}
		began := time.Now()
		if err := a.retryLastBackup(ctx, &r.departure); err != nil {
			a.failedFor = time.Since(began)
			return
		}
		reading, cancel := context.WithTimeout(ctx, rolloutLimit)
		defer cancel()
		_ = a.updateStanding(reading, true) // Without new evidence, the stores stay paused until the next start.
	}
	a.resumeStores(ctx)
}

// awaitFirstEntries gives a node that has only just started the time to elect leaders, and to apply the pause.
func (a *Archiver) awaitFirstEntries(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, resumeLimit)
	defer cancel()
	for _, h := range a.holds {
		_, _ = h.group.Barrier(ctx) // A store that has no quorum is resumed after the next start.
	}
}
