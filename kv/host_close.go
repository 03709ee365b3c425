package kv

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Time limits of the steps of Close.
const (
	callerTimeout   = 2 * time.Second
	handOverTimeout = 2 * time.Second
	requestTimeout  = 3 * time.Second
	drainTimeout    = 2 * time.Second
	snapshotTimeout = 10 * time.Second
)

// Close shuts the host down gracefully. It cancels the running calls of [Store.WhileOpen]. With
// [Options.Voters], it hands this node's vote to a spare ([node.Node.Leave]).
// It transfers leadership to other nodes ([Host.HandOver]). It then lets client requests and writes in
// flight finish, takes a last backup if it archives continuously, and takes a snapshot of each B-tree store that
// would otherwise replay much of its log. It then stops the background jobs ([Host.Go]), and closes the node. Later
// reads and writes fail with ErrClosed.
//
// While a group would have no majority without the nodes that are closing, and a node that stays is copying it, Close
// waits as long as the copies make progress, and keeps taking backups. It returns an error that names the groups
// after a minute without progress, if the nodes that got the copies are too few, or if [Host.Stop] cuts the wait short.
// Keep the node's directory then.
//
// With an archive, Close returns an error if it leaves acknowledged writes with neither the archive nor a running
// replica. It first retries the last backup for a minute, unless the archive refuses it or has vanished. The writes
// are still in the node's directory. If no other voter keeps running, Close also finishes the archive's overdue
// snapshots, renewals and pruning, without a limit.
//
// The waits for votes, WhileOpen calls, leadership transfers, requests, writes, backup and snapshots have timeouts;
// see docs/guides/hosting.md. Unless a timeout expires or a group loses its quorum, Close makes no write fail
// with ErrUncertain, on this node or any other.
//
// Close interrupts a running [Host.Open]. Further calls of Close wait for the first call and return
// the same error.
func (h *Host) Close() error {
	h.closeOnce.Do(func() { h.closeErr = h.close() })
	return h.closeErr
}

// Stop shuts the host down like [Host.Close], but does not transfer leadership. It may interrupt
// requests, so writes in flight may fail with ErrUncertain. No acknowledged write is lost. Stop takes
// no last backup. Use it to cut a running Close short.
func (h *Host) Stop() error {
	h.graceful.end()
	return h.Close()
}

// close first stops what could add work, then finishes the work that needs a running node, and then closes each
// thing after its users. Stop skips the middle part, or cuts it short, by ending h.graceful.
func (h *Host) close() error {
	defer h.flushLog()             // last, because every step logs
	defer h.memory.claim.Release() // Other hosts may use the memory only once the engines have closed.
	// /readyz fails from here on, so that load balancers send nothing more while the node still serves.
	h.monitor.Close()
	// Go and WhileOpen check h.closing under mu, so the waits below miss no job or caller.
	h.mu.Lock()
	h.closing.end()
	h.mu.Unlock()
	// The end of h.closing has interrupted Open and startOver. Holding their lock keeps the node from being replaced.
	h.opening <- struct{}{}
	defer func() { <-h.opening }()
	// This waits for a group that is being handed to the frontends. Later ones see h.closing, and are not published.
	h.publishing.Lock()
	n := h.Node()
	h.publishing.Unlock()

	var uncopied, unarchived error
	callersDue := time.Now().Add(callerTimeout)
	if n != nil && h.graceful.ctx.Err() == nil {
		uncopied = h.leave(n)
		// The callers release their locks and jobs, so they need a store that still takes writes.
		h.awaitCallers(h.graceful.ctx, callersDue)
		// This needs a leader and a quorum, which the later steps can take away if all nodes stop together.
		confirmed := h.confirmReplicas()
		if h.archiver != nil {
			// This writes too, and so comes before drain.
			h.archiver.ResumeStores(h.graceful.ctx, confirmed)
		}
		// The ports are still open, so clients learn of the new leader from an answer, and not from a lost connection.
		h.HandOver(h.graceful.ctx)
		// Requests in flight and the revocation of the sessions write, so they come before drain refuses writes.
		h.shutDownFrontends()
		h.closeSessions()
		h.drainAndDisconnect(n)
		if h.archiver != nil {
			// This node acknowledges no write after drain, so the last backup can cover them all.
			unarchived = h.archiver.Finish(h.graceful.ctx, confirmed)
		}
		// A snapshot only speeds up the next start, so it is the step that a SIGKILL may best cut off.
		h.snapshotForRestart()
	}
	h.graceful.end()
	h.closeSessions() // in case the steps above were skipped
	h.stores.disconnect()
	h.saveHistories()
	h.running.end() // not earlier, because the archiver is one of the jobs
	errs := []error{uncopied, unarchived, h.closeFrontends()}
	if n != nil {
		errs = append(errs, n.Close(), n.Internal().Succession.Close())
	}
	// These waits follow the node's Close, which ends the calls that callers and jobs may be blocked in.
	if !h.awaitCallers(context.Background(), callersDue) {
		h.log.Warn("a function passed to WhileLeader or WhileOpen has not returned; closing without it")
	}
	h.run.Load().jobs.Wait()
	h.jobs.Wait()
	// Requests write to the audit log, and the node's engines belong to the factory, so those two close last.
	if h.audit != nil {
		errs = append(errs, h.audit.Close())
	}
	if h.factory != nil {
		errs = append(errs, h.factory.Close())
	}
	return errors.Join(errs...)
}

// WhileOpen runs the given function, do. The function's context is canceled when ctx is done or the
// store's host begins to close. Host.Close waits up to two seconds for the function to return. The
// store still works during that wait, so the function can release what it holds in the store, such
// as a lock.
//
// WhileOpen returns the function's error. If the host's shutdown cancels the function and the
// function then fails, WhileOpen returns ErrClosed instead. An ErrUncertain from the function is
// still reported as ErrUncertain. If the host is already closing, WhileOpen returns ErrClosed
// without calling the function. A store that [Attach] returned has no host, so its WhileOpen just
// calls do(ctx).
func (s *Store) WhileOpen(ctx context.Context, do func(context.Context) error) error {
	if s.host == nil {
		return do(ctx)
	}
	return s.host.whileOpen(ctx, do)
}

func (h *Host) whileOpen(ctx context.Context, do func(context.Context) error) error {
	if !h.addCaller() {
		return ErrClosed
	}
	defer h.removeCaller()
	// Workers run inside this call, and size their buffers from the host's memory limit.
	open, cancel := context.WithCancelCause(memlimit.WithHeap(ctx, func() int64 { return h.memory.plan.Load().heap }))
	defer cancel(nil)
	defer context.AfterFunc(h.closing.ctx, func() { cancel(ErrClosed) })()
	err := do(open)
	if err != nil && open.Err() != nil && ctx.Err() == nil {
		if errors.Is(err, ErrUncertain) {
			return fmt.Errorf("%w: %w", ErrUncertain, fault.Reason(ErrClosed))
		}
		return ErrClosed
	}
	return err
}

// addCaller registers a call of WhileOpen, unless the host is closing.
func (h *Host) addCaller() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closing.ctx.Err() != nil {
		return false
	}
	h.callers.Add(1)
	return true
}

func (h *Host) removeCaller() {
	h.callers.Add(-1)
	select {
	case h.callerReturned <- struct{}{}:
	default:
	}
}

// awaitCallers waits until the calls of WhileOpen have returned, and reports whether they have. It
// gives up at the deadline, or when ctx ends.
func (h *Host) awaitCallers(ctx context.Context, deadline time.Time) bool {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	for h.callers.Load() > 0 && ctx.Err() == nil {
		select {
		case <-h.callerReturned:
		case <-ctx.Done():
		}
	}
	return h.callers.Load() == 0
}

// closeSessions ends the sessions that the stores use to commit the transactions of Update.
func (h *Host) closeSessions() {
	var closing sync.WaitGroup
	closing.Go(func() { h.stores.handles.Close(h.graceful.ctx) })
	for _, g := range h.Groups() {
		if g.Store != nil {
			closing.Go(func() { g.Store.implicit.Close(h.graceful.ctx) })
		}
	}
	closing.Wait()
}

// drainAndDisconnect also ends the calls of Host.DB to other nodes, for good. A host that starts over must keep those.
func (h *Host) drainAndDisconnect(n *node.Node) {
	ctx, cancel := context.WithTimeout(h.graceful.ctx, drainTimeout)
	defer cancel()
	var handles sync.WaitGroup
	defer handles.Wait()
	handles.Go(func() { h.stores.handles.Disconnect(ctx, h.stores.disconnect) })
	h.drain(n)
}

func (h *Host) drain(n *node.Node) {
	ctx, cancel := context.WithTimeout(h.graceful.ctx, drainTimeout)
	defer cancel()
	err := n.Drain(ctx)
	if err == nil {
		return
	}
	level := slog.LevelWarn
	if cluster := n.Cluster(); cluster.Voters > 1 && !majorityStays(cluster.Catalog.Voters(), cluster.Nodes) {
		level = slog.LevelInfo // The last voter to stop can't even commit that it is leaving.
	}
	h.log.Log(ctx, level, "some requests were interrupted", "err", err)
}

// minReplayBytes is the amount of log from which a snapshot shortens a restart noticeably.
const minReplayBytes = 64 << 20

// snapshotForRestart takes a snapshot of each in-memory store for which that is cheaper than replaying its log.
func (h *Host) snapshotForRestart() {
	ctx, cancel := context.WithTimeout(h.graceful.ctx, snapshotTimeout)
	defer cancel()
	for _, g := range h.Groups() {
		if g.Engine != BTree || g.Group == nil || ctx.Err() != nil {
			continue
		}
		// A byte of the log takes about four times as long to replay as a byte of a snapshot takes to write.
		if g.Group.BytesSinceSnapshot() < max(minReplayBytes, g.Group.SnapshotBytes()/4) {
			continue
		}
		h.log.Info("taking a snapshot, so that the next start is quick", "group", g.Name)
		if err := takeSnapshot(ctx, g.Group); err != nil {
			h.log.Info("the next start replays the log instead", "group", g.Name, "err", err)
		}
	}
}

func takeSnapshot(ctx context.Context, g *node.Group) error {
	export, err := g.Internal().Export(ctx)
	if err != nil {
		return err
	}
	defer export.Close()
	reader, err := export.NewSnapshot(ctx)
	if reader == nil {
		return cmp.Or(err, errors.New("the replica can't take a snapshot now"))
	}
	return reader.Close()
}

// HandOver tries to transfer the leadership of each group that this node leads to another voter,
// and logs the outcome. It blocks for at most two seconds. Close calls HandOver. Call HandOver
// yourself if the node should stop leading before your program shuts down its own ports.
func (h *Host) HandOver(ctx context.Context) {
	n := h.Node()
	if n == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	var transfers sync.WaitGroup
	cluster := sync.OnceValue(n.Cluster)
	for _, g := range n.Groups() {
		transfers.Go(func() { h.handOverGroup(ctx, n, g, cluster) })
	}
	transfers.Wait()
}

// handOverGroup tries the other voters in turn until one takes over. Each gets a share of the time,
// and the three round trips that a transfer takes, because the next attempt cancels it.
func (h *Host) handOverGroup(ctx context.Context, n *node.Node, g *node.Group, cluster func() node.Cluster) {
	status, err := g.Status(ctx)
	if err != nil {
		return // it has stopped
	}
	log := h.log.With("group", g.Name())
	targets := successors(status, n.Peers())
	var errs []error
	for _, to := range targets {
		share := handOverTimeout / time.Duration(len(targets))
		attempt, cancel := context.WithTimeout(ctx, share+3*longestRoundTrip(n))
		err := g.Transfer(attempt, to)
		cancel()
		if now := g.Role().Leader; err == nil || (now != "" && now != n.ID()) {
			log.Info("leadership was handed over", "to", now)
			return
		}
		errs = append(errs, err)
	}
	if len(errs) > 0 && majorityStays(status.Members.Configuration.Voters(), cluster().Nodes) {
		log.Warn("leadership was not handed over; the others will elect a leader", "err", errors.Join(errs...))
	}
}

// majorityStays reports whether a group goes on once the leaving nodes have stopped, and so needs a leader.
func majorityStays(voters []NodeID, nodes []node.ClusterNode) bool {
	staying := len(voters)
	for _, x := range nodes {
		if x.Leaving && slices.Contains(voters, x.ID) {
			staying--
		}
	}
	return staying > len(voters)/2
}

// longestRoundTrip returns the round trip to a node's most distant peer, or 0 if none is known.
func longestRoundTrip(n *node.Node) (longest time.Duration) {
	for _, p := range n.Peers() {
		longest = max(longest, p.RoundTrip)
	}
	return longest
}

// successors returns the connected voters of a group that this node leads, sorted by the length of
// their logs and then by how recently they responded. It includes voters that have acknowledged
// nothing, as this node may have only just become the leader. It is empty when this node doesn't
// lead.
func successors(s node.Status, links []node.PeerState) []NodeID {
	peers := slices.Clone(s.Peers) // only a leader has them
	slices.SortStableFunc(peers, func(a, b raft.PeerStatus) int {
		return cmp.Or(cmp.Compare(b.Match, a.Match), cmp.Compare(b.Heard, a.Heard))
	})
	var voters []NodeID
	for _, peer := range peers {
		connected := slices.ContainsFunc(links, func(l node.PeerState) bool { return l.ID == peer.ID && l.Connected })
		if connected && s.Members.Configuration.IsVoter(peer.ID) {
			voters = append(voters, peer.ID)
		}
	}
	return voters
}
