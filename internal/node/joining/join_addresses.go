package joining

import (
	"context"
	"maps"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/raft"
)

// This file chooses the addresses that a joining node asks in a round.

// resolveSeeds looks up the seeds, unless that was done a moment ago.
func (j *joiner) resolveSeeds(ctx context.Context) {
	n := j.node
	if now := n.Opts.Clock.Monotonic(); j.seeds == nil || now.Sub(j.resolvedAt) >= n.Opts.ElectionTimeout {
		j.bootstrap.noteLookups(j.seeds, now.Sub(j.resolvedAt))
		j.seeds = n.Join.resolve(ctx, n.Opts.Seeds)
		j.resolvedAt = now
	}
}

// addresses returns the addresses to ask, sorted. The member that is to be replaced is left out, as
// a lost machine would delay every round.
func (j *joiner) addresses() []string {
	n := j.node
	lost := j.members[n.Opts.Replace]
	all := slices.Concat(slices.Collect(maps.Values(j.members)), j.bootstrap.candidates())
	all = append(all, n.Join.callers.addresses(n.Opts.Clock.Monotonic())...)
	for _, s := range j.seeds {
		if s.seed != lost {
			all = append(all, s.addresses...)
		}
	}
	asksPeers := n.Opts.Rejoin || n.identity.HasRejoined() || !n.identity.Admitted()
	for _, p := range n.Opts.Peers {
		if p.ID != n.Opts.ID && asksPeers {
			all = append(all, p.Address)
		}
	}
	return slices.DeleteFunc(distinctAddresses(all), func(address string) bool { return address == lost })
}

// hasAskedAll reports whether a round has asked every address that is known after it.
func (j *joiner) hasAskedAll(asked []string) bool {
	return !slices.ContainsFunc(j.addresses(), func(address string) bool { return !slices.Contains(asked, address) })
}

// isOneOfMany reports whether only a name with several addresses says that a member may be at an address.
func (j *joiner) isOneOfMany(address string) bool {
	return !slices.Contains(slices.Collect(maps.Values(j.members)), address) &&
		slices.ContainsFunc(j.seeds, func(s resolvedSeed) bool {
			return len(s.addresses) > 1 && slices.Contains(s.addresses, address)
		})
}

// mayBeDead reports whether a round need not wait long for an address. A member can have a veto, so it is
// waited for in full at least once in LostAfterTimeouts.
func (j *joiner) mayBeDead(address string) bool {
	_, timedOut := j.timedOut[address]
	return timedOut || j.isOneOfMany(address) || slices.Contains(j.bootstrap.candidates(), address)
}

// noteSilence remembers the addresses that have timed out, and forgets the members that are silent and that no
// other member names any more.
func (j *joiner) noteSilence(asked []string, answers []joinAnswer) {
	n := j.node
	now := n.Opts.Clock.Monotonic()
	named := map[raft.NodeID]string{}
	for i, a := range answers {
		if n.Join.isFromCluster(a) {
			maps.Copy(named, a.Members)
		}
		if a.timedOut {
			j.timedOut[asked[i]] = now
		} else if !a.silent {
			delete(j.timedOut, asked[i])
		}
	}
	maps.DeleteFunc(j.timedOut, func(_ string, at raft.Monotonic) bool {
		return now.Sub(at) > config.LostAfterTimeouts*n.Opts.ElectionTimeout
	})
	if len(named) == 0 { // A silent member still shows that the cluster has existed.
		return
	}
	maps.DeleteFunc(j.members, func(name raft.NodeID, address string) bool {
		i := slices.Index(asked, address)
		return named[name] == "" && i >= 0 && answers[i].isNotFrom(name)
	})
}
