package joining

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/lookup"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A node joins its cluster in rounds. In each round it sends one query to the seeds and to all members that
// it has learned of. An empty node first finds out whether there is a cluster (bootstrap.go). After a round in
// which no member has objected, it asks them to write it to the catalog (join_serve.go). The groups' leaders
// do the rest. Once the node has its role in every group it writes the join file, and never asks again.

var errNotAsked = errors.New("node: joining: the other nodes have not been asked yet")

// joinFile returns the path of the file that marks a directory as having finished joining. The file
// holds the directory's UUID.
func joinFile(dir string) string { return path.Join(dir, datadir.JoinedFile) }

// JoinState tracks this node's own join, and the joins of other nodes.
type JoinState struct {
	node *Joining
	// joiner is nil if the node need not join, and once StartJoiner has taken it. The runtime's lock on its groups
	// guards it.
	joiner *joiner
	// status is why the node has yet to join, or nil; see Joining.Status.
	status atomic.Pointer[error]
	// problems holds a joinProblem for each group in which this node has failed to add another.
	problems sync.Map
	// bootstrapsWithSeeds is the result of BootstrapsWithSeeds, and offer is what the joiner last published, or nil.
	bootstrapsWithSeeds bool
	offer               atomic.Pointer[emptySeed]
	callers             callers
	late                lateAddresses
	// names runs the lookups of a Transport that is a resolver.
	names lookup.Table
	// endLookups ends the node's use of lookup.System. It is nil until the node has started.
	endLookups func()
}

func (js *JoinState) init(n *Joining) {
	js.node = n
	js.names.Resolve = func(ctx context.Context, seed string) ([]string, error) {
		return n.Opts.Transport.(resolver).Resolve(ctx, seed)
	}
}

// HoldLookups begins the node's use of lookup.System, which StopLookups ends.
func (js *JoinState) HoldLookups() { js.endLookups = lookup.System.Hold() }

// StopLookups ends the lookups that the node's loops have left running.
func (js *JoinState) StopLookups() {
	js.names.Close()
	if js.endLookups != nil {
		js.endLookups()
	}
}

// joiner is a node's progress in joining. Only the goroutine that runs the rounds uses it.
type joiner struct {
	node *Joining
	// members are the peer addresses that answers have named.
	members map[raft.NodeID]string
	// seeds are Options.Seeds as of resolvedAt.
	seeds      []resolvedSeed
	resolvedAt raft.Monotonic
	// timedOut has the time at which an address last gave no answer in time.
	timedOut  map[string]raft.Monotonic
	bootstrap seedBootstrap
	// cluster is the ID in the last answers. enrolls: one of them came from a member that uses the catalog.
	cluster string
	enrolls bool
	// cleared: the last round asked every known member, and none objected.
	cleared bool
	// progress is the last answer of each group's leader.
	progress map[raft.GroupID]joinProgress
	// doubted: a member has said that the name is taken.
	doubted bool
	// reconnected: meetFounders has repeated the handshakes.
	reconnected bool
	// unchanged counts the rounds since the status last changed.
	unchanged int
	// suspectsLoss is set while the status has a last resort, and suspectedAt is when that began.
	suspectsLoss bool
	suspectedAt  raft.Monotonic
	// began is when the joiner was created, and explained is set once the current status is in the log.
	began     raft.Monotonic
	explained bool
	// loaded is the backup in the logs, or nil. After restoreErr, the next attempt waits until restoreAt.
	loaded     *loadedBackup
	restoreErr error
	restoreAt  raft.Monotonic
	// restoreBegan is when the last attempt began.
	restoreBegan raft.Monotonic
	// restorePause is the number of ElectionTimeouts after it. It doubles with each failure.
	restorePause int
	// abandoned is set once the node is about to be replaced by an empty one.
	abandoned bool

	// recorded: the node file says that this node, which was undecided, joins. restarting: the Raft loops
	// were asked to replace the cores, and oldCores counts those that they have yet to replace.
	recorded, restarting bool
	oldCores             atomic.Int64
	// newGroupsOnly: the node has finished rejoining before. A group that was created since then began
	// with the initial members, so the node has to take its predecessor's place there, too.
	newGroupsOnly bool
}

func newJoiner(n *Joining) *joiner {
	return &joiner{
		node: n, members: map[raft.NodeID]string{}, progress: map[raft.GroupID]joinProgress{},
		began:    n.Opts.Clock.Monotonic(),
		timedOut: map[string]raft.Monotonic{}, bootstrap: seedBootstrap{viewSince: n.Opts.Clock.Monotonic()},
	}
}

// joinsByItself reports whether the node asks the members to add it, until it has finished.
func (js *JoinState) joinsByItself() bool {
	n := js.node
	switch {
	case !n.identity.Joined():
		return false // An initial member needs nobody to add it.
	case len(n.Opts.Seeds) > 0, n.identity.HasRejoined():
		return true
	default:
		return n.Opts.Rejoin && !n.Opts.Join // With Join and no seeds, an operator adds the node.
	}
}

// PrepareJoin decides, when the node is opened, whether it still has to join.
func (js *JoinState) PrepareJoin() error {
	n := js.node
	stored := n.identity.NodeFile()
	undecided := !stored.Admitted && !stored.Joined && (len(n.Opts.Peers) > 1 || len(n.Opts.Seeds) > 0)
	if !undecided && !js.joinsByItself() {
		return nil
	}
	_, queries := n.Opts.Transport.(transport.Querier)
	usesDefaultTransport := n.Opts.Transport == nil && n.Opts.Listen != ""
	if !queries && !usesDefaultTransport {
		return nil // The node has no way to ask the members.
	}
	content, err := fs.ReadFile(n.Opts.FS, joinFile(n.Opts.Dir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("node: reading %s: %w", joinFile(n.Opts.Dir), err)
	}
	j := newJoiner(n)
	if err := j.loadPromise(); err != nil {
		return err
	}
	if string(content) != n.Directory().String() {
		js.joiner = j
		js.status.Store(new(errNotAsked))
	} else if n.identity.HasRejoined() && !n.identity.HasCatalog() {
		j.newGroupsOnly = true
		js.joiner = j
	}
	return nil
}

// StartJoiner runs the rounds of joining in the background, if the node needs any. The caller must hold the runtime's
// lock on its groups.
func (n *Joining) StartJoiner() {
	j := n.Join.joiner
	if j == nil || !j.begin() {
		return
	}
	n.Join.joiner = nil
	ctx := n.UntilClosed()
	n.Background(func() {
		for ctx.Err() == nil && !j.round(ctx) {
			pause := n.Opts.HeartbeatInterval
			if j.unchanged > config.QuickRounds {
				pause = 2 * n.Opts.ElectionTimeout
			}
			_ = clock.Sleep(ctx, pause)
		}
	})
}

// Round runs one round of joining, and those of the locator that are due. A harness calls it instead of StartJoiner.
func (n *Joining) Round() {
	if j := n.Join.joiner; j != nil && (!j.begin() || j.round(context.Background())) {
		n.Join.joiner = nil
	}
	n.Locator.roundIfDue()
}

// round asks every member once, and reports whether joining has ended.
func (j *joiner) round(ctx context.Context) (ended bool) {
	n := j.node
	empty := n.identity.NeedsProbe()
	enrolls := j.enrolls || (n.identity.HasCatalog() && n.catalog.UsesCatalog())
	if n.identity.IsBound() {
		j.dropPromise()
		j.bootstrap.seen = nil
	}
	switch {
	case j.abandoned:
		return true
	case n.identity.IsLoading() && n.identity.Superseded.Load() != nil:
		j.report(false, (*n.identity.Superseded.Load()).Error())
		return true
	case !n.identity.Admitted() || !n.identity.Joined():
		return j.decide(ctx)
	case empty && !j.probe(ctx):
		return false
	case enrolls && n.Join.awaitedRole() == "", !enrolls && j.isDone():
		return j.end(nil)
	}
	return j.askToJoin(ctx)
}

// askToJoin sends the query of a round, and reports whether joining has ended.
func (j *joiner) askToJoin(ctx context.Context) (ended bool) {
	j.resolveSeeds(ctx)
	asked, q := j.addresses(), j.query()
	if j.cleared {
		q.Enroll = j.cluster
	}
	answers, ok := j.ask(ctx, asked, q)
	if !ok {
		return false
	}
	j.enrolls = slices.ContainsFunc(answers, func(a joinAnswer) bool { return a.Catalog })
	var delay string
	var refusals []string
	var veto *joinAnswer
	var accepted, lasting bool
	led := map[raft.GroupID]joinProgress{}
	for i, a := range answers {
		switch {
		case a.Refusal == refusedRemoved:
			return j.end(fmt.Errorf("%w: %s", config.ErrJoinRefused, a.Text))
		case a.Refusal.isVeto() && veto == nil:
			veto = &answers[i]
		case a.Refusal != "":
			refusals = append(refusals, asked[i]+": "+a.Text)
			lasting = lasting || a.Refusal.isPermanent()
		default:
			accepted = true
			delay = a.Text
			maps.Copy(j.members, a.Members)
			maps.Copy(led, a.Leads)
		}
	}
	maps.Copy(j.progress, led)
	j.cleared = accepted && veto == nil && j.hasAskedAll(asked)
	switch {
	case veto != nil && veto.Refusal == refusedNameTaken && !j.doubted: // The last probe may have missed that member.
		j.doubted = true
	case veto != nil:
		j.report(veto.Refusal.isPermanent(), veto.Text)
	case !accepted:
		j.report(lasting, strings.Join(refusals, "; "))
	case j.enrolls:
		j.report(false, cmp.Or(delay, j.node.Join.awaitedRole(), "recording that this node has joined"))
	default:
		j.report(false, j.describe(led, refusals))
	}
	return false
}

func (js *JoinState) votesEverywhere() bool {
	replicas := js.node.DataReplicas()
	return len(replicas) > 0 && !slices.ContainsFunc(replicas, js.lacksVote)
}

// lacksVote reports whether this node has yet to see a committed configuration in which it votes.
func (js *JoinState) lacksVote(r *replica.Replica) bool {
	c := r.Members()
	m, _ := c.Configuration.Member(js.node.ID())
	return !m.Voter || model.UUID(m.Directory) != js.node.Directory() || c.ID.Index > r.Committed()
}

// report publishes the status, and logs it if it is new.
func (j *joiner) report(refused bool, text string) {
	n := j.node
	text = j.withholdLastResort(text)
	status := errors.New("node: joining: " + text)
	if refused {
		status = fmt.Errorf("%w: %s", config.ErrJoinRefused, text)
	}
	j.unchanged++
	if before := *n.Join.status.Load(); status.Error() != before.Error() {
		if errors.Is(before, errNotAsked) && !refused {
			n.Opts.Logger.Info("looking for the other nodes of the cluster")
		}
		j.unchanged = 0
		j.explained = false
		n.Join.status.Store(&status)
	}
	switch {
	case j.explained:
	case refused:
		n.Opts.Logger.Error("the cluster refuses this node; it keeps asking", "reason", text)
		j.explained = true
	case n.Opts.Clock.Monotonic().Sub(j.began) >= config.UsualJoinTime:
		n.Opts.Logger.Info("joining the cluster", "status", text)
		j.explained = true
	case j.unchanged == 0:
		n.Opts.Logger.Debug("joining the cluster", "status", text)
	}
}

// withholdLastResort returns a status without its last resorts, until every status has had one for a while. A change
// of the other text is no progress, since each failed dial can have another error.
func (j *joiner) withholdLastResort(status string) string {
	now := j.node.Opts.Clock.Monotonic()
	awaited := fault.WithoutLastResort(status)
	if !j.suspectsLoss {
		j.suspectedAt = now
	}
	j.suspectsLoss = awaited != status
	if now.Sub(j.suspectedAt) < fault.LastResortDelay {
		return awaited
	}
	return status
}

// end records that the node must never ask again, and reports whether that succeeded. removed is
// nil if it has joined.
func (j *joiner) end(removed error) bool {
	n := j.node
	content := []byte(n.Directory().String())
	if err := fs.WriteFileAtomic(n.Opts.FS, n.Opts.Dir, joinFile(n.Opts.Dir), content); err != nil {
		j.report(false, fmt.Sprintf("writing %s: %v", joinFile(n.Opts.Dir), err))
		return false
	}
	if removed != nil {
		n.Opts.Logger.Error("this node has stopped joining", "reason", removed)
		n.Join.status.Store(&removed)
		return true
	}
	switch {
	case n.Join.votesEverywhere():
		n.Opts.Logger.Info("this node has joined the cluster and votes in every group")
	case n.Opts.Voters > 0:
		n.Opts.Logger.Info("this node has joined the cluster, which chooses its role")
	default:
		n.Opts.Logger.Info("this node has rejoined the cluster, with the votes that it had before")
	}
	n.Join.status.Store(nil)
	return true
}

// query returns the query of the next round. The first group goes ahead of the others, so that its
// leader decides between two nodes that ask under one ID.
func (j *joiner) query() joinQuery {
	q := joinQuery{Replace: j.node.Opts.Replace, Accepted: len(j.progress) > 0}
	replicas, firstDecided := j.node.DataReplicas(), j.newGroupsOnly
	if len(replicas) > 0 {
		// No leader answers for a group that this node leads itself.
		first := j.progress[replicas[0].ID()]
		firstDecided = firstDecided || first.Added || first.Settled || !j.node.Join.lacksVote(replicas[0])
		votes := func(r *replica.Replica) bool { return !j.node.Join.lacksVote(r) }
		q.Accepted = q.Accepted || slices.ContainsFunc(replicas, votes)
	}
	for i, r := range replicas {
		held, leader, last := r.HeldGroup(), j.progress[r.ID()], r.Synced()
		mayAct := j.cleared && !j.enrolls // A cluster with a catalog changes the groups by itself.
		hasTurn := i == 0 || firstDecided
		q.Groups = append(q.Groups, joinGroup{
			ID: held.ID, Name: held.Name, Machine: held.Machine, SegmentSize: held.SegmentSize, Last: last,
			Act:      mayAct && j.asksFor(r) && hasTurn,
			CaughtUp: leader.Added && last >= leader.Commit,
		})
	}
	return q
}
