package joining

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/witness"
	"github.com/ledgerkv/ledgerkv/internal/node/controller"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// witnessState is the node as the archive sees it. It implements witness.Node, which documents its methods
// (docs/internals/adr/0019).
type witnessState struct {
	node *Joining
	*controller.DroppedLogs
	// archive is nil unless the node restores from one. It is fixed before the joiner starts.
	archive  witness.Archive
	stranded atomic.Bool
	// founderLost is set while the node that has this one's promise does not answer.
	founderLost atomic.Bool
	// readySince is when the node was first seen to be ready. established is set once it is no newcomer.
	readySince  atomic.Pointer[raft.Monotonic]
	established atomic.Bool
	records     recordState
	// wanted is the result of WantedBackups.
	wanted chan raft.GroupID
	// describe is set by DescribeReplicas.
	describe atomic.Pointer[func(raft.GroupID) witness.Replica]
}

func (w *witnessState) Consult(a witness.Archive) { w.archive = a }

func (w *witnessState) NoteArchive(ageLimit time.Duration) {
	w.node.Self.AgeLimit.Store(int64(ageLimit))
	w.node.Self.Archived.Store(true)
}

func (w *witnessState) SetStranded(stranded bool) { w.stranded.Store(stranded) }

func (w *witnessState) Fence(reason error, abstain bool) {
	w.node.identity.SetAbstaining(abstain)
	w.node.Fence.Set(process.FenceArchive, reason)
}

func (w *witnessState) Report(conflict string) {
	w.node.identity.NoteConflict(transport.Hello{}, false, "%s", conflict)
}

func (w *witnessState) View() witness.View {
	v := w.leaders()
	v.Members = w.members()
	v.Newcomer = w.isNewcomer(v.Leaderless)
	s := w.node.catalog.State()
	v.Unlisted = s.Unlisted() != "" || w.node.groupLoader.HoldsNames(s) ||
		(len(s.Nodes) == 0 && w.node.identity.HasOtherMembers())
	return v
}

// handoverTime is for how long after joining a node counts as part of a deployment in progress.
const handoverTime = time.Minute

func (w *witnessState) isNewcomer(leaderless bool) bool {
	n := w.node
	switch {
	case !n.identity.StartedEmpty:
		return n.Join.status.Load() != nil
	case w.established.Load():
		return false
	case n.Status() != nil, leaderless:
		return true
	}
	now := n.Opts.Clock.Monotonic()
	w.readySince.CompareAndSwap(nil, &now)
	record := n.identity.ClusterFile().Catalog
	founder := record != nil && record.Members.IsVoter(n.ID())
	w.established.Store(founder || now.Sub(*w.readySince.Load()) >= handoverTime)
	return !w.established.Load()
}

// leaders returns the part of the view that is about leaders and the catalog.
func (w *witnessState) leaders() (v witness.View) {
	n := w.node
	if n.identity.IsLoading() {
		return v
	}
	if !n.identity.IsBound() {
		// Either keeps an empty node from forming a cluster with others.
		v.Leaderless = n.identity.HasRejoined() || w.founderLost.Load()
		return v
	}
	own := n.catalog.Replica()
	if own != nil {
		v.Index = own.Members().ID.Index
	}
	// The catalog begins only when all members are there, and so does automatic membership after a restore.
	awaitsPolicy := n.Opts.Voters > 0 && n.Timeline() != 0 && !n.catalog.HasBeenReady() && !n.catalog.IsExtended()
	if own == nil || (awaitsPolicy && n.identity.StartedEmpty) {
		missing := func(m witness.Member) bool { return !n.Links.IsConnected(m.ID) }
		v.Leaderless = slices.ContainsFunc(w.members(), missing)
	}
	for _, r := range n.Replicas() {
		if r == own || isDeclared(r, n.Self.ClusterFile()) {
			leader := r.Role().Leader
			led := leader != raft.None && n.Links.IsConnected(leader)
			v.Leaderless = v.Leaderless || !led
		}
	}
	return v
}

func (w *witnessState) members() []witness.Member {
	n := w.node
	var current raft.Configuration
	if own := n.catalog.Replica(); own != nil {
		current = own.Members().Configuration
	}
	all := map[raft.NodeID]witness.Member{}
	for _, r := range n.Replicas() {
		for _, m := range r.Members().Configuration.Members {
			if _, listed := current.Member(m.ID); !listed && len(current.Members) > 0 {
				continue // A replica that is catching up names nodes that have left long ago.
			}
			x, known := all[m.ID]
			if !known {
				x = witness.Member{ID: m.ID, Address: n.Links.DialableAddress(m.ID, n.Join.reachedAt(m))}
			}
			x.Voter = x.Voter || m.Voter || m.WasVoter
			all[m.ID] = x
		}
	}
	return slices.SortedFunc(maps.Values(all), func(a, b witness.Member) int { return cmp.Compare(a.ID, b.ID) })
}

func (w *witnessState) Find(ctx context.Context, clusters, addresses []string) (found, resolving bool) {
	n := w.node
	if !n.Locator.canAsk() {
		return false, false
	}
	addresses = distinctAddresses(addresses)
	addresses = addresses[:min(len(addresses), maxSeedAddresses)]
	for i, a := range n.Join.askAll(ctx, addresses, joinQuery{Probe: true}, patience{}) {
		// The address may have passed to any other node.
		if !a.Self && !a.Stranded && len(a.Cluster) > 0 && slices.Contains(clusters, a.Cluster[0]) {
			n.Join.rememberMember(addresses[i])
			found = true
		}
		resolving = resolving || a.resolving
	}
	return found, resolving
}

func (w *witnessState) Survey(ctx context.Context) (s witness.Survey) {
	n := w.node
	if !n.Locator.canAsk() || n.Opts.Restore == nil {
		return s
	}
	j := newJoiner(n)
	j.resolveSeeds(ctx)
	asked := addressesOf(j.seeds)
	willing := map[raft.NodeID]bool{}
	unanimous := lookupFailure(j.seeds) == nil
	for _, a := range j.sortOut(asked, n.Join.askAll(ctx, asked, joinQuery{Probe: true}, patience{})) {
		if !a.Stranded && a.Seed == nil {
			unanimous = false
			s.Clusters = append(s.Clusters, cmp.Or(a.Cluster...))
			continue
		}
		willing[a.Node] = true
		if a.Self || n.Join.isFromCluster(a.joinAnswer) {
			s.Stranded = append(s.Stranded, a.Node)
		}
	}
	s.CouldForm = unanimous && len(willing) >= cmp.Or(n.Opts.Voters, 2)
	return s
}

// withoutDeparted leaves out the members that an empty node has heard of, and that no longer answer as such. The
// archive then decides whether their cluster is gone. Without it, they are the only sign of that cluster.
func (j *joiner) withoutDeparted(answers []probed) []probed {
	if a := j.node.witness.archive; a == nil || !a.KnowsCluster() {
		return answers
	}
	return slices.DeleteFunc(answers, func(p probed) bool {
		if p.Seed != nil { // It may have called as a member before it started over.
			j.node.identity.ForgetConflict(p.Seed.Name)
		}
		departed := p.silent || p.Seed != nil
		if departed {
			j.node.Join.callers.forget(p.address)
			maps.DeleteFunc(j.members, func(_ raft.NodeID, address string) bool { return address == p.address })
		}
		return departed && p.seed == "" && !p.shared
	})
}
