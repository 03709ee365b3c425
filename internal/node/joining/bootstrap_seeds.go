package joining

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Empty seeds form a cluster once they all see the same founders. A list of addresses never changes, but a name
// that several nodes share does, and DNS may show each node another part of it. So those nodes tell each other
// whom they see, and promise themselves to one founder (bootstrap_promise.go) before that forms the cluster.

// emptySeed is the answer of a node that would form a cluster with its seeds.
type emptySeed struct {
	Name      raft.NodeID `json:"name"`
	Directory model.UUID  `json:"directory"`
	// Cluster is the ID that the seeds' last answers to this node yield, or empty.
	Cluster string `json:"found,omitempty"`
	// Restores is the cluster that the node would restore from a backup: an ID, "any", or empty for none.
	Restores string `json:"restores,omitempty"`
	Voters   int    `json:"voters,omitempty"`
	// Format is the node's highest entry format.
	Format uint32 `json:"format,omitempty"`
	// Loaded is set once the node has loaded that backup.
	Loaded bool `json:"loaded,omitempty"`

	// Sees are the addresses of shared names at which empty seeds have answered.
	Sees []string `json:"sees,omitempty"`
	// View is a hash of the founders with their addresses. It is set with Cluster if they need promises.
	View string `json:"view,omitempty"`
	// Proposal names this node's attempt to form the cluster, and Promised the attempt that has its promise.
	Proposal string `json:"proposal,omitempty"`
	Promised string `json:"promised,omitempty"`
}

// seedBootstrap is a joiner's progress in forming a cluster with its seeds.
type seedBootstrap struct {
	// offer is what the node tells the other seeds. Its View has been the same since viewSince, or since the start.
	offer     emptySeed
	viewSince raft.Monotonic
	// listedAt is when a shared name first led to this node and enough others, or nil.
	listedAt *raft.Monotonic
	// Since then, lookups have failed for outage in total, and the slowest has taken slowest.
	outage, slowest time.Duration
	// seen are the addresses at which this node or another has seen an empty seed in the last round.
	seen []string
	// expected is the cluster that the founders must restore, or zero for any.
	expected identity.ID
	// promise is the content of the promise file, or nil. attempts counts this process's proposals.
	promise  *promise
	attempts uint64
}

// candidates returns the addresses to ask besides those of the seeds.
func (f *seedBootstrap) candidates() []string {
	if f.promise == nil {
		return f.seen
	}
	return append(slices.Clone(f.seen), f.promise.Address)
}

// noteLookups records how DNS has worked in a period for which the node has used these seeds.
func (f *seedBootstrap) noteLookups(seeds []resolvedSeed, period time.Duration) {
	if f.listedAt == nil {
		return
	}
	if lookupFailure(seeds) != nil {
		f.outage += period
	}
	for _, s := range seeds {
		f.slowest = max(f.slowest, s.took)
	}
}

// withdraw takes back the node's agreement to a set of founders.
func (f *seedBootstrap) withdraw() {
	f.offer.Cluster = ""
	f.offer.View = ""
	f.offer.Proposal = ""
}

// publishOffer makes the offer visible to answerProbe.
func (j *joiner) publishOffer() {
	offer := j.bootstrap.offer
	offer.Loaded = j.loaded != nil
	if p := j.bootstrap.promise; p != nil {
		offer.Promised = p.Proposal
	}
	j.node.Join.offer.Store(&offer)
}

// probed is an answer to a probe.
type probed struct {
	joinAnswer
	// address is where it came from, as a member's address. seed is the seed that led there, or empty.
	address, seed string
	// shared is set if the address comes from a name that several nodes may have.
	shared bool
}

// sortOut relates the answers to the seeds, and leaves out the silent addresses that hide no node.
func (j *joiner) sortOut(asked []string, answers []joinAnswer) (all []probed) {
	for _, s := range j.seeds {
		var own []probed
		for i, address := range asked {
			if slices.Contains(s.addresses, address) {
				own = append(own, probed{joinAnswer: answers[i], address: address, seed: s.seed})
			}
		}
		all = append(all, j.sortOutSeed(s, own)...)
	}
	ofSeeds := addressesOf(j.seeds)
	candidates := j.bootstrap.candidates()
	for i, address := range asked {
		p := probed{joinAnswer: answers[i], address: address, shared: slices.Contains(j.bootstrap.seen, address)}
		switch {
		case p.silent && slices.Contains(candidates, address): // It counts only if a seed leads there.
		case p.shared, !slices.Contains(ofSeeds, address):
			all = append(all, p)
		}
	}
	slices.SortStableFunc(all, func(a, b probed) int { return cmp.Compare(a.address, b.address) })
	return all
}

// sortOutSeed is sortOut for the answers from one seed's addresses.
func (j *joiner) sortOutSeed(s resolvedSeed, all []probed) []probed {
	n := j.node
	heard := slices.DeleteFunc(slices.Clone(all), func(p probed) bool { return p.silent })
	if !s.isResolved() || len(heard) == 0 {
		return all
	}
	oneNode := !slices.ContainsFunc(heard, func(p probed) bool { return p.Node != heard[0].Node })
	isOwn := n.Join.isOwnSeed(s.seed)
	if oneNode && (isOwn || (len(j.seeds) > 1 && n.Opts.Voters == 0)) {
		all = heard // The name is that of one host, and one working address is enough.
	} else {
		all = withoutUnusedKinds(all)
	}
	for i := range all {
		if !oneNode || (len(j.seeds) == 1 && !isOwn) {
			all[i].shared = true
		} else if s.dialable && !all[i].silent {
			all[i].address = s.seed
		}
	}
	return all
}

// isOwnSeed reports whether the settings say that a seed is this node's address.
func (js *JoinState) isOwnSeed(seed string) bool {
	n := js.node
	listed := n.Opts.Restore != nil && seed == cmp.Or(n.Opts.Peers[0].Address, n.Opts.Listen)
	return listed || seed == n.Links.Address()
}

// withoutUnusedKinds leaves out the addresses of a kind on which no node listens, such as IPv6, unless they
// outnumber those that have answered. Such addresses are further ones of the same hosts.
func withoutUnusedKinds(all []probed) []probed {
	type kind struct{ v6, local bool }
	kindOf := func(p probed) kind {
		at, _ := netip.ParseAddrPort(p.address)
		return kind{at.Addr().Is6(), at.Addr().IsLoopback() || at.Addr().IsLinkLocalUnicast()}
	}
	total := map[kind]int{}
	heard := map[kind]int{}
	most := 0
	for _, p := range all {
		total[kindOf(p)]++
		if !p.silent {
			heard[kindOf(p)]++
			most = max(most, heard[kindOf(p)])
		}
	}
	return slices.DeleteFunc(all, func(p probed) bool { return heard[kindOf(p)] == 0 && total[kindOf(p)] <= most })
}

// noteEmptySeeds collects the empty seeds that this node and the others see. A node passes on only those that
// have answered it, so a dead address is soon forgotten.
func (f *seedBootstrap) noteEmptySeeds(answers []probed) {
	var own, theirs []string
	for _, p := range answers {
		if p.Seed != nil && p.shared {
			own = append(own, p.address)
		}
		if p.Seed != nil && !p.Self {
			theirs = append(theirs, p.Seed.Sees...)
		}
	}
	bounded := func(all []string) []string { return all[:min(len(all), maxSeedAddresses)] }
	f.offer.Sees = bounded(distinctAddresses(own))
	f.seen = bounded(distinctAddresses(slices.Concat(own, theirs)))
}

// founders returns one answer of each empty seed, sorted by name, or why they can't form a cluster.
func (j *joiner) founders(answers []probed) (founders []probed, err error) {
	n := j.node
	// This comes first, because such a node differs from the others in further settings as a result.
	if i := slices.IndexFunc(answers, func(p probed) bool { return p.Seed == nil }); i >= 0 {
		return nil, fmt.Errorf("the node at %s is empty, but is not set up to form a cluster with its seeds; "+
			"to form or restore one, start it with seeds, and without join, replace or peers", answers[i].address)
	}
	for _, p := range answers {
		switch {
		case (p.Seed.Restores != "") != (n.Opts.Restore != nil):
			return nil, fmt.Errorf("the node at %s differs in whether it restores an empty cluster", p.address)
		case p.Seed.Voters != n.Opts.Voters:
			return nil, fmt.Errorf("the node at %s has Voters %d, and this one %d; set the same value on all nodes",
				p.address, p.Seed.Voters, n.Opts.Voters)
		}
		i := slices.IndexFunc(founders, p.isSameFounder)
		if i < 0 {
			founders = append(founders, p)
		} else if p.shared && !founders[i].shared { // The other nodes have this address, too.
			founders[i] = p
		}
	}
	slices.SortStableFunc(founders, func(a, b probed) int { return cmp.Compare(a.Seed.Name, b.Seed.Name) })
	return founders, j.checkFounders(founders)
}

// isSameFounder reports whether two answers of empty seeds count as one founder.
func (p probed) isSameFounder(other probed) bool {
	switch {
	case p.Seed.Directory != other.Seed.Directory:
		return false
	case p.shared, other.shared:
		return true // A name for many nodes may also lead to a node that another seed names.
	default:
		// Two seeds with different addresses are meant to be two nodes, so they are not merged.
		return p.seed == other.seed || p.address == other.address
	}
}

// checkFounders returns an error if the founders may be only a part of the nodes.
func (j *joiner) checkFounders(founders []probed) error {
	n := j.node
	shared := slices.ContainsFunc(founders, func(p probed) bool { return p.shared })
	switch {
	case !slices.ContainsFunc(founders, func(p probed) bool { return p.Seed.Directory == n.Directory() }):
		return errors.New("the seeds are empty; they form a cluster if each has the same list, with its own address")
	case len(founders) > catalog.MaxNodes, slices.ContainsFunc(j.seeds, func(s resolvedSeed) bool { return s.cut }):
		return fmt.Errorf("the seeds lead to more than %d nodes or %d addresses; start fewer nodes",
			catalog.MaxNodes, maxSeedAddresses)
	case shared && len(founders) < n.Opts.Voters:
		return fmt.Errorf("the seeds lead to %d of the %d nodes that Voters asks for; start the others, and list "+
			"them in DNS before they are ready", len(founders), n.Opts.Voters)
	case len(founders) > 1:
		return nil
	}
	only := founders[0]
	if n.Join.isOwnSeed(cmp.Or(only.seed, only.address)) || (n.Opts.Voters == 1 && n.Join.isOwnAddress(only.address)) {
		return nil
	}
	return fmt.Errorf("the only seed %s may be a load balancer, as this node's address is %s; to form a cluster "+
		"of one, list the node in Peers with the seed's address, or set Voters to 1 if the seed resolves to the node",
		cmp.Or(only.seed, only.address), n.Links.Address())
}

// bootstrapWithSeeds forms a cluster if all seeds have found each other, and this node is the first of them.
// Otherwise it returns what is missing.
func (j *joiner) bootstrapWithSeeds(ctx context.Context, answers []probed) error {
	n := j.node
	f := &j.bootstrap
	before := f.offer
	f.withdraw()
	founders, err := j.founders(answers)
	if err != nil {
		return err
	}
	expected, err := expectedCluster(founders)
	if err != nil {
		return err
	}
	if expected != f.expected {
		f.expected = expected
		before.Proposal = "" // It may be for an empty cluster, which a ClusterID rules out.
	}
	if j.loaded != nil { // A founder with a ClusterID may have appeared since the backup was loaded.
		if err := j.loaded.checkCluster(expected); err != nil {
			return err
		}
	}
	var members raft.Configuration
	for _, p := range founders {
		members.Members = append(members.Members,
			raft.Member{ID: p.Seed.Name, Directory: p.Seed.Directory, Address: p.address, Voter: true})
	}
	if err := members.Validate(); err != nil {
		return fmt.Errorf("each seed must lead to another node: %w", err)
	}
	now := n.Opts.Clock.Monotonic()
	first := founders[0]
	f.offer.Cluster = identity.Of(members, 0).String()
	if n.Opts.Voters > 0 || slices.ContainsFunc(founders, func(p probed) bool { return p.shared }) {
		// A node with a lower name may appear while the backup is loaded.
		first = founders[max(0, slices.IndexFunc(founders, func(p probed) bool { return p.Seed.Loaded }))]
		f.offer.View = viewOf(members, first.Seed.Name)
	}
	if f.offer.View != before.View {
		f.viewSince = now
	}
	for _, p := range founders {
		if p.Seed.Cluster != f.offer.Cluster || p.Seed.View != f.offer.View {
			return fmt.Errorf("the node at %s has other seeds, or has not reached them all yet", p.address)
		}
	}
	if a := n.witness.archive; a != nil && j.loaded == nil {
		if err := a.AcceptVerdict(); err != nil {
			return err
		}
	}
	if err := j.promiseTo(first); err != nil {
		return err
	}
	if err := j.outwaitCaches(founders, now); err != nil {
		return err
	}
	// Behind a load balancer, the addresses don't keep leading to the same nodes for this long.
	settled := now.Sub(f.viewSince) >= admission.BootstrapDelay(&n.Opts)
	if first.Seed.Name != n.ID() || !settled {
		return fmt.Errorf("all seeds are empty, and %s is about to form the cluster", first.Seed.Name)
	}
	f.offer.Proposal = before.Proposal
	return j.bootstrapAsFirst(ctx, founders, members)
}

// outwaitCaches returns an error while a running cluster may not have seen the founders in DNS yet (see seedCalls).
func (j *joiner) outwaitCaches(founders []probed, now raft.Monotonic) error {
	o := &j.node.Opts
	f := &j.bootstrap
	archive := j.node.witness.archive
	switch {
	case j.loaded != nil, o.Restore != nil && (archive == nil || archive.KnowsCluster()):
		// The archive shows whether its cluster is alive. An empty one may just be new to a running cluster.
		return nil
	case len(founders) == 1, !slices.ContainsFunc(founders, func(p probed) bool { return p.shared }):
		return nil
	case f.listedAt == nil: // A call to this node is enough, so further founders don't restart the wait.
		f.listedAt = &now
	}
	// The members probably have the same DNS servers. They can't call during an outage, and once their cache has
	// expired, they may have to finish one lookup and make another.
	f.noteLookups(j.seeds, 0)
	if now.Sub(*f.listedAt)-f.outage-2*f.slowest >= o.BootstrapWait {
		return nil
	}
	return fmt.Errorf("all seeds are empty, but a DNS cache may hide them from a running cluster, so they wait %s "+
		"before they form a new one; BootstrapWait (--bootstrap-wait) shortens that", o.BootstrapWait)
}

// viewOf returns emptySeed.View.
func viewOf(members raft.Configuration, first raft.NodeID) string {
	text := fmt.Sprintf("%q", first)
	for _, m := range members.Members {
		text += fmt.Sprintf(" %x %q", m.Directory, m.Address)
	}
	return model.UUID(config.ClusterID(text)).String()
}

// bootstrapAsFirst takes the next step of the founder that forms the cluster.
func (j *joiner) bootstrapAsFirst(ctx context.Context, founders []probed, members raft.Configuration) error {
	n := j.node
	if !n.identity.Admitted() {
		return j.becomeJoiner(false)
	}
	// The promises come after the backup, so that they bind the others only for a moment.
	if n.Opts.Restore != nil && j.loaded == nil && j.bootstrap.offer.Proposal == "" {
		if restores, err := j.loadLatestBackup(ctx); restores {
			return err
		}
	}
	if err := j.collectPromises(founders); err != nil {
		return err
	}
	if j.loaded != nil {
		if a := n.witness.archive; a != nil {
			if err := a.Claim(ctx, j.loaded.start.Term); err != nil {
				return j.abandonRestore(err)
			}
		}
		return j.retryRestore(ctx, j.beginRestored(ctx, j.loaded, members))
	}
	lineage := identity.Lineage{ID: identity.Of(members, 0)}
	return n.catalog.AdoptCatalog(lineage, &catalog.Founding{Members: members, Empty: true})
}
