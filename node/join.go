package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/base/fault"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/lookup"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A node joins its cluster in rounds. In each round it sends one query to the seeds and to all members that
// it has learned of. An empty node first finds out whether there is a cluster (founding.go). After a round in
// which no member has objected, it asks them to write it to the catalog (join_serve.go). The groups' leaders
// do the rest. Once the node has its role in every group it writes the join file, and never asks again.

// ErrJoinRefused means that the cluster refuses to let this node join. Waiting does not help: the
// settings of this node or of the existing members have to change. [Node.Joining] and
// [Node.WaitJoined] wrap ErrJoinRefused in an error that names the cause.
var ErrJoinRefused = errors.New("node: the cluster refuses this node")

var errNotAsked = errors.New("node: joining: the other nodes have not been asked yet")

const (
	// maxSeeds bounds Options.Seeds.
	maxSeeds = 64
	// queryTimeouts is how many ElectionTimeouts a member may take to answer.
	queryTimeouts = 4
	// quickRounds is how many rounds without progress run at the HeartbeatInterval. Later rounds
	// are two ElectionTimeouts apart.
	quickRounds = 20
	// usualJoinTime is how long a node joins before it logs what it waits for. The steps of a normal start sound
	// like failures, and their advice would do harm.
	usualJoinTime = 5 * time.Second
)

// validateJoin checks the options for joining. REQUIRES: setDefaults.
func (o *Options) validateJoin(fault func(format string, args ...any)) {
	if o.AllowJoin && o.Listen == "" && o.Transport == nil {
		fault("Options.AllowJoin needs Options.Listen, where new nodes reach this one")
	}
	if o.Replace != raft.None && (len(o.Seeds) == 0 || o.Replace == o.ID) {
		fault("Options.Replace is %q; it needs Options.Seeds, and this node needs a new ID", o.Replace)
	}
	if o.BootstrapWait < 0 {
		fault("Options.BootstrapWait is %s, expected no negative time", o.BootstrapWait)
	}
	if len(o.Seeds) == 0 {
		return
	}
	if len(o.Seeds) > maxSeeds {
		fault("Options.Seeds has %d addresses, expected at most %d", len(o.Seeds), maxSeeds)
	}
	for _, address := range o.Seeds {
		if _, port, _ := net.SplitHostPort(address); (port == "" && o.Transport == nil) ||
			strings.Contains(address, "=") {
			fault("Options.Seeds has %q, expected a member's peer address as host:port", address)
		}
	}
	if _, ok := o.Transport.(transport.Querier); !ok && o.Transport != nil {
		fault("Options.Seeds needs a Transport that implements transport.Querier")
	}
	if !o.Join && len(o.Peers) == 1 && !slices.Contains(o.Seeds, o.Peers[0].Address) {
		fault("Options.Peers makes %s the first node of a new cluster, but Options.Seeds has only other addresses; "+
			"to join those, set Options.Join or leave Options.Peers empty", o.ID)
	}
}

// joinFile returns the path of the file that marks a directory as having finished joining. The file
// holds the directory's UUID.
func joinFile(dir string) string { return path.Join(dir, datadir.JoinedFile) }

// joinState tracks this node's own join, and the joins of other nodes.
type joinState struct {
	node *Node
	// joiner is nil if the node need not join, and once StartJoin has taken it. groupsMu guards it.
	joiner *joiner
	// status is what Joining returns.
	status atomic.Pointer[error]
	// problems holds a joinProblem for each group in which this node has failed to add another.
	problems sync.Map
	// foundsWithSeeds is Options.foundsWithSeeds, and offer is what the joiner last published, or nil.
	foundsWithSeeds bool
	offer           atomic.Pointer[emptySeed]
	callers         callers
	late            lateAddresses
	// names runs the lookups of a Transport that is a resolver.
	names lookup.Table
	// endLookups ends the node's use of lookup.System. It is nil until the node has started.
	endLookups func()
	// loading is set while a backup is written to the open replicas; see Options.Restore.
	loading atomic.Bool
}

func (js *joinState) init(n *Node) {
	js.node = n
	js.names.Resolve = func(ctx context.Context, seed string) ([]string, error) {
		return n.opts.Transport.(resolver).Resolve(ctx, seed)
	}
}

// stopLookups ends the lookups that the node's loops have left running.
func (js *joinState) stopLookups() {
	js.names.Close()
	if js.endLookups != nil {
		js.endLookups()
	}
}

// joiner is a node's progress in joining. Only the goroutine that runs the rounds uses it.
type joiner struct {
	node *Node
	// members are the peer addresses that answers have named.
	members map[NodeID]string
	// seeds are Options.Seeds as of resolvedAt.
	seeds      []resolvedSeed
	resolvedAt raft.Monotonic
	// timedOut has the time at which an address last gave no answer in time.
	timedOut map[string]raft.Monotonic
	founding seedFounding
	// cluster is the ID in the last answers. enrolls: one of them came from a member that uses the catalog.
	cluster string
	enrolls bool
	// cleared: the last round asked every known member, and none objected.
	cleared bool
	// progress is the last answer of each group's leader.
	progress map[GroupID]joinProgress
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

	// recorded: the node file says that this node, which was undecided, joins. restarting: the owners
	// were asked to replace the cores, and oldCores counts those that they have yet to replace.
	recorded, restarting bool
	oldCores             atomic.Int64
	// newGroupsOnly: the node has finished rejoining before. A group that was created since then began
	// with the initial members, so the node has to take its predecessor's place there, too.
	newGroupsOnly bool
}

func newJoiner(n *Node) *joiner {
	return &joiner{
		node: n, members: map[NodeID]string{}, progress: map[GroupID]joinProgress{}, began: n.opts.Clock.Monotonic(),
		timedOut: map[string]raft.Monotonic{}, founding: seedFounding{viewSince: n.opts.Clock.Monotonic()},
	}
}

// joinsByItself reports whether the node asks the members to add it, until it has finished.
func (js *joinState) joinsByItself() bool {
	n := js.node
	switch {
	case !n.identity.joined():
		return false // An initial member needs nobody to add it.
	case len(n.opts.Seeds) > 0, n.identity.hasRejoined():
		return true
	default:
		return n.opts.Rejoin && !n.opts.Join // With Join and no seeds, an operator adds the node.
	}
}

// prepareJoin decides, when the node is opened, whether it still has to join.
func (js *joinState) prepareJoin() error {
	n := js.node
	stored := n.identity.nodeFile()
	undecided := !stored.Admitted && !stored.Joined && (len(n.opts.Peers) > 1 || len(n.opts.Seeds) > 0)
	if !undecided && !js.joinsByItself() {
		return nil
	}
	_, queries := n.opts.Transport.(transport.Querier)
	usesDefaultTransport := n.opts.Transport == nil && n.opts.Listen != ""
	if !queries && !usesDefaultTransport {
		return nil // The node has no way to ask the members.
	}
	content, err := fs.ReadFile(n.opts.FS, joinFile(n.opts.Dir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("node: reading %s: %w", joinFile(n.opts.Dir), err)
	}
	j := newJoiner(n)
	if err := j.loadPromise(); err != nil {
		return err
	}
	if string(content) != n.directory.String() {
		js.joiner = j
		js.status.Store(new(errNotAsked))
	} else if n.identity.hasRejoined() && !n.identity.hasCatalog() {
		j.newGroupsOnly = true
		js.joiner = j
	}
	return nil
}

// StartJoin starts joining the cluster in the background. A node needs it to use Options.Seeds,
// and to rejoin. Call StartJoin after you have opened all groups. It does not
// block, and does nothing if the node does not need to join.
func (n *Node) StartJoin() {
	n.groupsMu.Lock()
	defer n.groupsMu.Unlock()
	j := n.join.joiner
	if j == nil || n.closed || !j.begin() {
		return
	}
	n.join.joiner = nil
	ctx := n.untilClosed()
	n.stopped.Go(func() {
		for ctx.Err() == nil && !j.round(ctx) {
			pause := n.opts.HeartbeatInterval
			if j.unchanged > quickRounds {
				pause = 2 * n.opts.ElectionTimeout
			}
			_ = clock.Sleep(ctx, pause)
		}
	})
}

// untilClosed returns a context that ends when the node is closed.
func (n *Node) untilClosed() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	n.stopped.Go(func() {
		<-n.stop
		cancel()
	})
	return ctx
}

// Joining returns an error while a node with Options.Seeds or Options.Rejoin has yet to join its
// cluster. The error says what the node is waiting for or why it was refused. Joining does not
// block.
//
// With [Options.Voters], Joining also returns an error after each start, until the cluster can do without
// any one other node: the votes that have to move have moved, and a spare could take one.
func (n *Node) Joining() error {
	status := n.join.status.Load()
	if status == nil || (errors.Is(*status, ErrJoinRefused) && n.join.votesEverywhere()) { // an operator has added it
		return n.catalog.delaysReadiness()
	}
	// A program may wait for an initial member before it opens the next node. See Cluster.Waiting instead.
	if !n.identity.joined() && (n.identity.admitted() || !n.opts.Rejoin) {
		// It is, or expects to be, an initial member.
		return n.catalog.delaysReadiness()
	}
	return *status
}

// WaitJoined waits for this node to join its cluster: it blocks until [Node.Joining] returns nil.
// If ctx is done first, it returns an error that wraps both ctx's error and the error from Joining.
// WaitJoined returns ErrJoinRefused as soon as Joining returns that error, and ErrClosed if the
// node is closed. After a timeout or a refusal, the node keeps trying to join, unless the cluster
// has removed it.
func (n *Node) WaitJoined(ctx context.Context) error {
	t := time.NewTicker(n.opts.TickInterval)
	defer t.Stop()
	for {
		status := n.Joining()
		if status == nil || errors.Is(status, ErrJoinRefused) {
			return status
		}
		select {
		case <-t.C:
		case <-n.stop:
			return ErrClosed
		case <-ctx.Done():
			return fmt.Errorf("%w (gave up waiting: %w)", status, ctx.Err())
		}
	}
}

// round asks every member once, and reports whether joining has ended.
func (j *joiner) round(ctx context.Context) (ended bool) {
	n := j.node
	empty := n.identity.needsProbe()
	enrolls := j.enrolls || (n.identity.hasCatalog() && n.catalog.usesCatalog())
	if n.identity.isBound() {
		j.dropPromise()
		j.founding.seen = nil
	}
	switch {
	case j.abandoned:
		return true
	case n.join.loading.Load() && n.identity.timeline.superseded.Load() != nil:
		j.report(false, (*n.identity.timeline.superseded.Load()).Error())
		return true
	case !n.identity.admitted() || !n.identity.joined():
		return j.decide(ctx)
	case empty && !j.probe(ctx):
		return false
	case enrolls && n.join.awaitedRole() == "", !enrolls && j.isDone():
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
	accepted, lasting, led := false, false, map[GroupID]joinProgress{}
	for i, a := range answers {
		switch {
		case a.Refusal == refusedRemoved:
			return j.end(fmt.Errorf("%w: %s", ErrJoinRefused, a.Text))
		case a.Refusal.isVeto() && veto == nil:
			veto = &answers[i]
		case a.Refusal != "":
			refusals, lasting = append(refusals, asked[i]+": "+a.Text), lasting || a.Refusal.isPermanent()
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
		j.report(false, cmp.Or(delay, j.node.join.awaitedRole(), "recording that this node has joined"))
	default:
		j.report(false, j.describe(led, refusals))
	}
	return false
}

func (js *joinState) votesEverywhere() bool {
	replicas := js.node.dataReplicas()
	return len(replicas) > 0 && !slices.ContainsFunc(replicas, (*replica).lacksVote)
}

// lacksVote reports whether this node has yet to see a committed configuration in which it votes.
func (r *replica) lacksVote() bool {
	c := r.configuration.Load()
	m, _ := c.Configuration.Member(r.node.ID())
	return !m.Voter || UUID(m.Directory) != r.node.directory || c.ID.Index > raft.Index(r.progress.commit.load())
}

// report publishes the status, and logs it if it is new.
func (j *joiner) report(refused bool, text string) {
	n := j.node
	text = j.withholdLastResort(text)
	status := errors.New("node: joining: " + text)
	if refused {
		status = fmt.Errorf("%w: %s", ErrJoinRefused, text)
	}
	j.unchanged++
	if before := *n.join.status.Load(); status.Error() != before.Error() {
		if errors.Is(before, errNotAsked) && !refused {
			n.opts.Logger.Info("looking for the other nodes of the cluster")
		}
		j.unchanged = 0
		j.explained = false
		n.join.status.Store(&status)
	}
	switch {
	case j.explained:
	case refused:
		n.opts.Logger.Error("the cluster refuses this node; it keeps asking", "reason", text)
		j.explained = true
	case n.opts.Clock.Monotonic().Sub(j.began) >= usualJoinTime:
		n.opts.Logger.Info("joining the cluster", "status", text)
		j.explained = true
	case j.unchanged == 0:
		n.opts.Logger.Debug("joining the cluster", "status", text)
	}
}

// withholdLastResort returns a status without its last resorts, until every status has had one for a while. A change
// of the other text is no progress, since each failed dial can have another error.
func (j *joiner) withholdLastResort(status string) string {
	now := j.node.opts.Clock.Monotonic()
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
	if err := fs.WriteFileAtomic(n.opts.FS, n.opts.Dir, joinFile(n.opts.Dir), []byte(n.directory.String())); err != nil {
		j.report(false, fmt.Sprintf("writing %s: %v", joinFile(n.opts.Dir), err))
		return false
	}
	if removed != nil {
		n.opts.Logger.Error("this node has stopped joining", "reason", removed)
		n.join.status.Store(&removed)
		return true
	}
	switch {
	case n.join.votesEverywhere():
		n.opts.Logger.Info("this node has joined the cluster and votes in every group")
	case n.opts.Voters > 0:
		n.opts.Logger.Info("this node has joined the cluster, which chooses its role")
	default:
		n.opts.Logger.Info("this node has rejoined the cluster, with the votes that it had before")
	}
	n.join.status.Store(nil)
	return true
}

// query returns the query of the next round. The first group goes ahead of the others, so that its
// leader decides between two nodes that ask under one ID.
func (j *joiner) query() joinQuery {
	q := joinQuery{Replace: j.node.opts.Replace, Accepted: len(j.progress) > 0}
	replicas, firstDecided := j.node.dataReplicas(), j.newGroupsOnly
	if len(replicas) > 0 {
		// No leader answers for a group that this node leads itself.
		first := j.progress[replicas[0].opts.ID]
		firstDecided = firstDecided || first.Added || first.Settled || !replicas[0].lacksVote()
		q.Accepted = q.Accepted || slices.ContainsFunc(replicas, func(r *replica) bool { return !r.lacksVote() })
	}
	for i, r := range replicas {
		held, leader, last := r.opts.heldGroup(), j.progress[r.opts.ID], Index(r.progress.synced.Load())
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
