package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// An empty node asks all its peers and seeds (docs/internals/adr/0015). If one of them has a cluster, the node joins
// that, under a new ID if the cluster knows its name (rejoin.go). If all of them answer, are empty and
// have the same list, they form a cluster (founding_seeds.go). Otherwise the node waits.

// foundingDelay is how long empty seeds give the members of a running cluster to call them. Those redial
// at least once a second.
func (o *Options) foundingDelay() time.Duration {
	return max(2*o.ElectionTimeout, 1500*time.Millisecond)
}

// foundsWithSeeds reports whether the settings make the seeds the founders. It must see them before setDefaults.
func (o *Options) foundsWithSeeds() bool {
	return len(o.Seeds) > 0 && len(o.Peers) == 0 && !o.Join && o.Replace == raft.None
}

// otherSeeds returns the seeds that are not initial members.
func (o *Options) otherSeeds() []string {
	return slices.DeleteFunc(slices.Clone(o.Seeds), func(address string) bool {
		return slices.ContainsFunc(o.Peers, func(p Peer) bool { return p.Address == address })
	})
}

// foundingVeto returns why an empty node must assume that its cluster exists, or nil.
func (ni *nodeIdentity) foundingVeto() error {
	n := ni.node
	if ni.isBound() { // Another founder has finished first.
		return nil
	}
	if !ni.home.expected.IsZero() && n.opts.Restore == nil {
		return fmt.Errorf("%s expects cluster %s, and forms no new one", n.opts.ID, ni.home.expected)
	}
	if calls, _ := ni.conflicts(); len(calls) > 0 {
		return errors.New(calls[0])
	}
	return ni.check.objection()
}

// tryFounding forms the cluster of Options.Peers once every other initial member has recorded this
// directory, and no seed objects. ni.mu is held.
func (ni *nodeIdentity) tryFounding() {
	n := ni.node
	switch {
	case ni.admitted(), ni.joined():
		return // The node has already formed a cluster, or joins one instead.
	case ni.foundingVeto() != nil:
		return
	case len(n.opts.otherSeeds()) > 0 && !ni.seedsAgree && !ni.isBound():
		return // A seed outside Peers may belong to a running cluster, and this one would be a second.
	}
	founders := n.opts.members()
	wasAdmitted := ni.isBound() && n.Rollbacks() > 0 // It is a copy from before then, and a founder may be gone.
	for i, m := range founders.Members {
		known := n.knownNodes.get(m.ID)
		if m.ID != n.ID() && !ni.recognisedBy[m.ID] && !wasAdmitted {
			return
		}
		founders.Members[i].Directory = known.directory
	}
	var err error
	if !ni.isBound() {
		err = ni.bind(identity.Lineage{ID: identity.Of(founders, 0)}, 0)
	}
	if err == nil {
		err = ni.editIdentity(func(id *Identity) { id.Admitted = true })
	}
	if err != nil {
		n.opts.Logger.Error("could not record that this node is admitted; "+
			"it takes part in no group until a retry succeeds", "err", err)
		return
	}
	ni.setState(stateFounder)
	n.wakeLoops()
}

// retryFounding is tryFounding for a caller that does not hold ni.mu.
func (ni *nodeIdentity) retryFounding() {
	ni.mu.Lock()
	defer ni.mu.Unlock()
	ni.tryFounding()
}

// noteSeeds records whether all seeds agree to a new cluster, and tries to form it.
func (ni *nodeIdentity) noteSeeds(agree bool) {
	ni.mu.Lock()
	defer ni.mu.Unlock()
	ni.seedsAgree = agree
	ni.tryFounding()
}

// probe asks all known nodes whether they have a cluster, and acts on the answers. It reports whether the
// node can ask to join under its current ID.
func (j *joiner) probe(ctx context.Context) (joins bool) {
	n := j.node
	j.resolveSeeds(ctx)
	asked := j.addresses()
	defer j.publishOffer()
	raw, ok := j.ask(ctx, asked, joinQuery{Probe: true})
	if !ok {
		j.founding.withdraw()
		return false
	}
	answers := j.sortOut(asked, raw)
	j.reviewPromise(answers)
	answers = j.withoutDeparted(answers)
	j.founding.noteEmptySeeds(answers)
	var waiting []string
	var lost, outsider, running bool
	// Without a seed's addresses, a dial has asked only one node of that name, and the others may have a cluster.
	seedsAgree := !slices.ContainsFunc(j.seeds, func(s resolvedSeed) bool {
		return s.err != nil && slices.Contains(n.opts.otherSeeds(), s.seed)
	})
	for _, a := range answers {
		maps.Copy(j.members, a.Members)
		atOldAddress := a.SameAddress || slices.ContainsFunc(answers, func(old probed) bool {
			return old.Self && old.address == a.OldAddress
		})
		lost = lost || (a.Refusal == refusedNameTaken && n.join.mayRejoin(atOldAddress))
		outsider = outsider || (a.Refusal == refusedOutsider && (n.opts.Rejoin || len(n.opts.Seeds) > 0))
		running = running || a.showsCluster()
		if a.Refusal != "" {
			waiting = append(waiting, a.address+": "+a.Text)
			seedsAgree = seedsAgree && !slices.Contains(n.opts.otherSeeds(), a.seed)
		}
	}
	err := n.identity.foundingVeto()
	if err == nil && waiting == nil {
		err = lookupFailure(j.seeds) // A dial has reached one node of that name, but there may be others.
	}
	mayFound := n.identity.joined() && err == nil && waiting == nil
	if running || !mayFound {
		j.founding.withdraw()
	}
	switch {
	case running && j.loaded != nil:
		err = j.abandonRestore(errors.New("a seed belongs to a cluster now"))
	case lost, j.recorded, outsider && j.mayJoinAsNew(asked):
		if err := j.becomeJoiner(lost); err != nil {
			j.report(false, err.Error())
		}
		return false
	case running && n.identity.admitted() && n.identity.joined():
		return j.hasAskedAll(asked)
	case mayFound:
		err = j.foundWithSeeds(ctx, answers)
	default:
		j.meetFounders(raw)
		n.identity.noteSeeds(seedsAgree)
	}
	if objection := n.identity.check.objection(); objection != nil {
		// The other nodes only repeat it, and its advice is wrong for a node that has found its cluster.
		waiting = slices.DeleteFunc(waiting, func(text string) bool { return strings.HasSuffix(text, objection.Error()) })
		if running && err == objection {
			err = nil
		}
	}
	if err != nil {
		waiting = append(waiting, err.Error())
	}
	if !n.identity.admitted() || (n.identity.joined() && !n.identity.isBound()) {
		j.report(false, strings.Join(append([]string{"waiting to learn whether the cluster has run before, " +
			"as a new cluster needs all its peers and seeds"}, waiting...), "; "))
	}
	return false
}

// showsCluster reports whether the answer to a probe rules out a new cluster. A temporary refusal does not, because
// a node that is still starting may send one.
func (a *joinAnswer) showsCluster() bool {
	refusedForGood := a.Refusal != "" && a.Refusal != refusedForNow
	return refusedForGood || a.Cluster != nil || len(a.Members) > 0
}

// mayJoinAsNew reports whether a node that the leader does not know may join under its own name. A member that
// has not been asked yet may know a directory that the leader does not.
func (j *joiner) mayJoinAsNew(asked []string) bool {
	return !j.node.identity.admitted() && j.hasAskedAll(asked)
}

// meetFounders repeats the handshakes once another initial member has formed the cluster with this directory.
// This node then takes that ID. It would derive another one if a third founder lost its disk meanwhile.
func (j *joiner) meetFounders(answers []joinAnswer) {
	n := j.node
	founded := slices.ContainsFunc(answers, func(a joinAnswer) bool { return a.Refusal == "" && a.Cluster != nil })
	t, ok := n.transport.(transport.Reconnector)
	switch {
	case !ok, !founded, j.reconnected:
	case n.identity.isBound(): // It already has the cluster's ID.
	case n.identity.joined(): // It is no founder, and gets the ID when it is added.
	default:
		j.reconnected = true
		t.Reconnect()
	}
}

// probeFacts reports, as of one moment, whether the caller's directory is pinned, whether a held group is not
// open, and whether this node is empty.
func (ni *nodeIdentity) probeFacts(h transport.Hello) (pinned, unopened, empty bool) {
	ni.mu.Lock()
	defer ni.mu.Unlock()
	pin, ok := ni.stored.pinned(h.Node)
	return ok && pin == UUID(h.Directory), len(ni.node.dataReplicas()) < len(ni.stored.Groups), ni.isEmpty()
}

// hasHadCluster reports whether the node's identity shows that a cluster exists, even if its logs are empty.
func (ni *nodeIdentity) hasHadCluster() bool { return ni.isBound() || ni.hasRejoined() }

// answerProbe tells an empty node what this one knows of its name. An answer without a refusal
// means that this node does not object if the other forms a cluster.
func (js *joinState) answerProbe(h transport.Hello) joinAnswer {
	n := js.node
	// The offer is read first. Otherwise a founder could seem to be empty and to have given up its proposal.
	offer := *cmp.Or(js.offer.Load(), &emptySeed{})
	pinned, unopened, empty := n.identity.probeFacts(h)
	a := joinAnswer{Members: map[NodeID]string{}, Self: UUID(h.Directory) == n.directory}
	if empty && js.foundsWithSeeds && !n.identity.hasRejoined() {
		offer.Name = n.ID()
		offer.Directory = n.directory
		offer.Restores = js.restoresFrom()
		offer.Voters = n.opts.Voters
		offer.Format = n.opts.Format
		a.Seed = &offer
	}
	if a.Self {
		return a
	}
	// Before the first election no node can be replaced, and the others may need this one to start.
	var running, leads, initial, named bool
	for _, r := range n.replicas() {
		c := r.configuration.Load().Configuration
		m, member := c.Member(h.Node)
		initial = initial || (member && m.Directory == [16]byte{})
		named = named || m.Directory == h.Directory
		running = running || (n.identity.admitted() && r.progress.synced.Load() > 0)
		leads = leads || r.roles.load().Ready
		old, _ := c.Find(h.Node.Name())
		a.SameAddress = a.SameAddress || (h.Address != "" && n.addressOf(old) == h.Address)
		a.OldAddress = cmp.Or(a.OldAddress, n.addressOf(old))
		r.addMemberAddresses(a.Members, h.Node)
	}
	s := n.catalog.state()
	founding := n.identity.clusterFile().Catalog
	if old := s.Node(s.Latest(h.Node.Name())); old != nil {
		a.SameAddress = a.SameAddress || old.Address == h.Address
		a.OldAddress = old.Address
	}
	refuse := func(r joinRefusal, format string, args ...any) {
		a.Refusal = r
		a.Text = fmt.Sprintf(format, args...)
	}
	switch known := js.knowsAnotherDirectory(h); {
	case known && running:
		refuse(refusedNameTaken, "%s knows %s by another directory", n.ID(), h.Node)
	case known:
		refuse(refusedForNow, "%s knows %s by another directory, and has no entries yet", n.ID(), h.Node)
	case pinned && n.identity.isInitialMember(h.Node):
	case leads && !initial, named && ((founding != nil && founding.Empty) || n.identity.timeline.current() != 0):
		refuse(refusedOutsider, "%s is in a cluster that began without %s among its Peers", n.ID(), h.Node)
	case !named && (running || unopened || n.identity.hasHadCluster()):
		// This node's view may be out of date, so only the leader can tell that the caller is no member.
		refuse(refusedForNow, "%s has data and is not the leader", n.ID())
	case empty && n.identity.foundingVeto() != nil:
		refuse(refusedForNow, "%v", n.identity.foundingVeto())
	}
	return a
}

// ask sends a query to all addresses. It discards the answers of clusters that the node must not join. If two
// clusters remain, it reports that and returns false.
func (j *joiner) ask(ctx context.Context, addresses []string, q joinQuery) (answers []joinAnswer, ok bool) {
	n := j.node
	answers = n.join.askAll(ctx, addresses, q, patience{j.mayBeDead, n.opts.HeartbeatInterval})
	j.noteSilence(addresses, answers)
	if ctx.Err() != nil {
		return answers, false
	}
	var replaced []string
	for _, a := range answers {
		replaced = append(replaced, a.Cluster[min(1, len(a.Cluster)):]...)
	}
	bound := n.identity.clusterFile().ID.String()
	expected := n.identity.home.expected.String()
	j.cluster = ""
	for i, a := range answers {
		switch {
		case len(a.Cluster) == 0:
		case a.Stranded && bound == "": // It can add nobody, and a new ID would keep this node from restoring.
			answers[i] = joinAnswer{Node: a.Node, Refusal: refusedForNow,
				Text: "its cluster has no leader; " + lostMajorityAdvice}
		case bound != "" && a.Cluster[0] != bound, expected != "" && !slices.Contains(a.Cluster, expected):
			answers[i] = joinAnswer{Refusal: refusedSettings,
				Text: fmt.Sprintf("expected cluster %s, found %s", cmp.Or(bound, expected), a.Cluster[0])}
			if j.isOneOfMany(addresses[i]) { // DNS may be out of date, and the address may have passed to a stranger.
				answers[i].Refusal = refusedForNow
			}
		case bound == "" && slices.Contains(replaced, a.Cluster[0]):
			answers[i] = joinAnswer{Refusal: refusedForNow, Text: "its cluster was restored or recovered without it"}
		case j.cluster != "" && j.cluster != a.Cluster[0]:
			j.cleared = false
			clear(j.members)
			j.report(true, fmt.Sprintf("the seeds lead to two clusters, %s and (at %s) %s; correct them, or set ClusterID",
				j.cluster, addresses[i], a.Cluster[0]))
			return nil, false
		default:
			j.cluster = a.Cluster[0]
		}
	}
	return answers, true
}
