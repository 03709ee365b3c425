package runner

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/host/handover"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
)

// callerTimeout is how long Close waits for the calls of WhileOpen.
const callerTimeout = 2 * time.Second

// Close first stops what could add work, then finishes the work that needs a running node, and then closes each
// thing after its users. The end of the graceful phase skips the middle part, or cuts it short. Call it once.
func (r *Runner) Close() error {
	defer r.Memory.Release() // Other hosts may use the memory only once the engines have closed.
	// /readyz fails from here on, so that load balancers send nothing more while the node still serves.
	r.Monitor.Close()
	// No job or caller starts after this, so the waits below miss none.
	r.Life.BeginClosing()
	// That has interrupted Open and StartOver. Holding their lock keeps the node from being replaced.
	r.opening <- struct{}{}
	defer func() { <-r.opening }()
	// This waits for a group that is being handed to the ports. Later ones are not published.
	r.Groups.AwaitPublished()
	n := r.Life.Node()

	var uncopied, unarchived error
	callersDue := time.Now().Add(callerTimeout)
	if n != nil && r.Life.Graceful().Err() == nil {
		// This comes first, so that the votes have moved before a deployer loses patience with a later step.
		uncopied = r.leave(n)
		// The callers release their locks and jobs, so they need a store that still takes writes.
		r.Life.AwaitCallers(r.Life.Graceful(), callersDue)
		// This needs a leader and a quorum, which the later steps can take away if all nodes stop together.
		confirmed := r.confirmReplicas()
		if r.archiver != nil {
			// This writes too, and so comes before drainAndDisconnect.
			r.archiver.ResumeStores(r.Life.Graceful(), confirmed)
		}
		// The ports are still open, so clients learn of the new leader from an answer, and not from a lost connection.
		handover.Leadership(r.Life.Graceful(), n, r.Log)
		// Requests in flight and the revocation of the sessions write, so they come before writes are refused.
		r.Ports.Shutdown()
		r.closeSessions()
		r.drainAndDisconnect(n)
		if r.archiver != nil {
			// This node acknowledges no more writes, so the last backup can cover them all.
			unarchived = r.archiver.Finish(r.Life.Graceful(), confirmed)
		}
		// A snapshot only speeds up the next start, so it is the step that a SIGKILL may best cut off.
		r.snapshotForRestart()
	}
	r.Life.EndGraceful()
	r.closeSessions() // in case the steps above were skipped
	r.Router.Disconnect()
	r.saveHistories()
	r.Life.CancelJobs() // not earlier, because the archiver is one of the jobs
	errs := []error{uncopied, unarchived, r.Ports.Close()}
	if n != nil {
		errs = append(errs, n.Close(), n.Succession.Close())
	}
	// These waits follow the node's Close, which ends the calls that callers and jobs may be blocked in.
	if !r.Life.AwaitCallers(context.Background(), callersDue) {
		r.Log.Warn("a function passed to WhileLeading, WhileLeader or WhileOpen has not returned; closing without it")
	}
	r.Life.WaitJobs()
	// Requests write to the audit log, and the node's engines belong to the factory, so those two close last.
	if r.Audit != nil {
		errs = append(errs, r.Audit.Close())
	}
	if r.factory != nil {
		errs = append(errs, r.factory.Close())
	}
	return errors.Join(errs...)
}

// leave hands over the node's votes. The backups go on meanwhile, as that can take long.
func (r *Runner) leave(n *instance.Node) error {
	leaving, stop := context.WithCancel(r.Life.Graceful())
	defer stop()
	if r.archiver != nil {
		r.archiver.ContinueWhileLeaving(leaving)
	}
	return handover.Leave(leaving, n, r.Log)
}

const confirmTimeout = 500 * time.Millisecond

// confirmReplicas returns a time before which all acknowledged writes have reached this node's replicas.
// That is the Unix epoch if a group has no quorum, or if the host does not archive.
func (r *Runner) confirmReplicas() time.Time {
	if r.archiver == nil {
		return time.Unix(0, 0)
	}
	began := time.Now()
	// A follower's read takes two round trips.
	ctx, cancel := context.WithTimeout(r.Life.Graceful(), confirmTimeout+2*handover.LongestRoundTrip(r.Life.Node()))
	defer cancel()
	var failed atomic.Bool
	var reads sync.WaitGroup
	for _, g := range r.Life.Node().Groups() {
		reads.Go(func() {
			if _, err := g.Read(ctx); err != nil {
				failed.Store(true)
			}
		})
	}
	reads.Wait()
	if failed.Load() {
		return time.Unix(0, 0)
	}
	return began
}

// closeSessions ends the sessions that the stores use to commit the transactions of Update.
func (r *Runner) closeSessions() {
	var closing sync.WaitGroup
	closing.Go(func() { r.Router.CloseSessions(r.Life.Graceful()) })
	for _, g := range r.Groups.All() {
		if g.Store != nil {
			closing.Go(func() { g.Store.CloseSessions(r.Life.Graceful()) })
		}
	}
	closing.Wait()
}

// drainAndDisconnect finishes the writes in flight, and ends the calls of Host.DB to other nodes for good. A host that
// starts over must keep those.
func (r *Runner) drainAndDisconnect(n *instance.Node) {
	ctx, cancel := context.WithTimeout(r.Life.Graceful(), handover.WritesTimeout)
	defer cancel()
	var handles sync.WaitGroup
	defer handles.Wait()
	handles.Go(func() { r.Router.FinishCalls(ctx) })
	handover.FinishWrites(r.Life.Graceful(), n, r.Log)
}
