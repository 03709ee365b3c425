package joining

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// An empty node asks all its peers and seeds (docs/internals/adr/0015). If one of them has a cluster, the node joins
// that, under a new ID if the cluster knows its name (rejoin.go). If all of them answer, are empty and
// have the same list, they form a cluster (bootstrap_seeds.go). Otherwise the node waits.

// BootstrapsWithSeeds reports whether the settings make the seeds the founders. It must see them before SetDefaults.
func BootstrapsWithSeeds(o *config.Options) bool {
	return len(o.Seeds) > 0 && len(o.Peers) == 0 && !o.Join && o.Replace == raft.None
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
		j.bootstrap.withdraw()
		return false
	}
	answers := j.sortOut(asked, raw)
	j.reviewPromise(answers)
	answers = j.withoutDeparted(answers)
	j.bootstrap.noteEmptySeeds(answers)
	var waiting []string
	var lost, outsider, running bool
	// Without a seed's addresses, a dial has asked only one node of that name, and the others may have a cluster.
	seedsAgree := !slices.ContainsFunc(j.seeds, func(s resolvedSeed) bool {
		return s.err != nil && slices.Contains(admission.OtherSeeds(&n.Opts), s.seed)
	})
	for _, a := range answers {
		maps.Copy(j.members, a.Members)
		atOldAddress := a.SameAddress || slices.ContainsFunc(answers, func(old probed) bool {
			return old.Self && old.address == a.OldAddress
		})
		lost = lost || (a.Refusal == refusedNameTaken && n.Join.mayRejoin(atOldAddress))
		outsider = outsider || (a.Refusal == refusedOutsider && (n.Opts.Rejoin || len(n.Opts.Seeds) > 0))
		running = running || a.showsCluster()
		if a.Refusal != "" {
			waiting = append(waiting, a.address+": "+a.Text)
			seedsAgree = seedsAgree && !slices.Contains(admission.OtherSeeds(&n.Opts), a.seed)
		}
	}
	err := n.identity.BootstrapVeto()
	if err == nil && waiting == nil {
		err = lookupFailure(j.seeds) // A dial has reached one node of that name, but there may be others.
	}
	mayBootstrap := n.identity.Joined() && err == nil && waiting == nil
	if running || !mayBootstrap {
		j.bootstrap.withdraw()
	}
	switch {
	case running && j.loaded != nil:
		err = j.abandonRestore(errors.New("a seed belongs to a cluster now"))
	case lost, j.recorded, outsider && j.mayJoinAsNew(asked):
		if err := j.becomeJoiner(lost); err != nil {
			j.report(false, err.Error())
		}
		return false
	case running && n.identity.Admitted() && n.identity.Joined():
		return j.hasAskedAll(asked)
	case mayBootstrap:
		err = j.bootstrapWithSeeds(ctx, answers)
	default:
		j.meetFounders(raw)
		n.identity.NoteSeeds(seedsAgree)
	}
	if objection := n.identity.BootstrapObjection(); objection != nil {
		// The other nodes only repeat it, and its advice is wrong for a node that has found its cluster.
		waiting = slices.DeleteFunc(waiting, func(text string) bool {
			return strings.HasSuffix(text, objection.Error())
		})
		if running && err == objection {
			err = nil
		}
	}
	if err != nil {
		waiting = append(waiting, err.Error())
	}
	if !n.identity.Admitted() || (n.identity.Joined() && !n.identity.IsBound()) {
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
	return !j.node.identity.Admitted() && j.hasAskedAll(asked)
}

// meetFounders repeats the handshakes once another initial member has formed the cluster with this directory.
// This node then takes that ID. It would derive another one if a third founder lost its disk meanwhile.
func (j *joiner) meetFounders(answers []joinAnswer) {
	n := j.node
	formed := slices.ContainsFunc(answers, func(a joinAnswer) bool { return a.Refusal == "" && a.Cluster != nil })
	t, ok := n.Links.Transport.(transport.Reconnector)
	switch {
	case !ok, !formed, j.reconnected:
	case n.identity.IsBound(): // It already has the cluster's ID.
	case n.identity.Joined(): // It is no founder, and gets the ID when it is added.
	default:
		j.reconnected = true
		t.Reconnect()
	}
}

// answerProbe tells an empty node what this one knows of its name. An answer without a refusal
// means that this node does not object if the other forms a cluster.
func (js *JoinState) answerProbe(h transport.Hello) joinAnswer {
	n := js.node
	// The offer is read first. Otherwise a founder could seem to be empty and to have given up its proposal.
	offer := *cmp.Or(js.offer.Load(), &emptySeed{})
	pinned, unopened, empty := n.identity.ProbeFacts(h)
	a := joinAnswer{Members: map[raft.NodeID]string{}, Self: model.UUID(h.Directory) == n.Directory()}
	if empty && js.bootstrapsWithSeeds && !n.identity.HasRejoined() {
		offer.Name = n.ID()
		offer.Directory = n.Directory()
		offer.Restores = js.restoresFrom()
		offer.Voters = n.Opts.Voters
		offer.Format = n.Opts.Format
		a.Seed = &offer
	}
	if a.Self {
		return a
	}
	// Before the first election no node can be replaced, and the others may need this one to start.
	var running, leads, initial, named bool
	for _, r := range n.Replicas() {
		c := r.Members().Configuration
		m, member := c.Member(h.Node)
		initial = initial || (member && m.Directory == [16]byte{})
		named = named || m.Directory == h.Directory
		running = running || (n.identity.Admitted() && r.Synced() > 0)
		leads = leads || r.Role().Ready
		old, _ := c.Find(h.Node.Name())
		a.SameAddress = a.SameAddress || (h.Address != "" && n.AddressOf(old) == h.Address)
		a.OldAddress = cmp.Or(a.OldAddress, n.AddressOf(old))
		js.addMemberAddresses(r, a.Members, h.Node)
	}
	s := n.catalog.State()
	record := n.identity.ClusterFile().Catalog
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
	case pinned && n.IsInitialMember(h.Node):
	case leads && !initial, named && ((record != nil && record.Empty) || n.Timeline() != 0):
		refuse(refusedOutsider, "%s is in a cluster that began without %s among its Peers", n.ID(), h.Node)
	case !named && (running || unopened || n.identity.HasHadCluster()):
		// This node's view may be out of date, so only the leader can tell that the caller is no member.
		refuse(refusedForNow, "%s has data and is not the leader", n.ID())
	case empty && n.identity.BootstrapVeto() != nil:
		refuse(refusedForNow, "%v", n.identity.BootstrapVeto())
	}
	return a
}

// ask sends a query to all addresses. It discards the answers of clusters that the node must not join. If two
// clusters remain, it reports that and returns false.
func (j *joiner) ask(ctx context.Context, addresses []string, q joinQuery) (answers []joinAnswer, ok bool) {
	n := j.node
	answers = n.Join.askAll(ctx, addresses, q, patience{j.mayBeDead, n.Opts.HeartbeatInterval})
	j.noteSilence(addresses, answers)
	if ctx.Err() != nil {
		return answers, false
	}
	var replaced []string
	for _, a := range answers {
		replaced = append(replaced, a.Cluster[min(1, len(a.Cluster)):]...)
	}
	bound := n.identity.ClusterFile().ID.String()
	expected := n.identity.ExpectedCluster().String()
	j.cluster = ""
	for i, a := range answers {
		switch {
		case len(a.Cluster) == 0:
		case a.Stranded && bound == "": // It can add nobody, and a new ID would keep this node from restoring.
			answers[i] = joinAnswer{Node: a.Node, Refusal: refusedForNow,
				Text: "its cluster has no leader; " + config.LostMajorityAdvice}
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
			j.report(true, fmt.Sprintf(
				"the seeds lead to two clusters, %s and (at %s) %s; correct them, or set ClusterID",
				j.cluster, addresses[i], a.Cluster[0]))
			return nil, false
		default:
			j.cluster = a.Cluster[0]
		}
	}
	return answers, true
}
