package diagnosis

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/raft"
)

// View is what one member knows.
type View struct {
	Self raft.NodeID
	// Address is the member's peer address, or empty.
	Address         string
	ElectionTimeout time.Duration
	// Voters is the number of voters that the cluster maintains, or 0 if operators manage the members.
	Voters int
	// Peers are the other members. Those that have left for good are omitted.
	Peers []Peer
	// Groups are those in which this node takes part.
	Groups []Group
	// Local are the problems that the node's checks have found in itself.
	Local []model.Problem
}

// Peer is another member.
type Peer struct {
	ID      raft.NodeID
	Address string
	// Spare is set if the member has no vote.
	Spare bool
	// Reached is set if messages pass in both directions now. Missed is set once none has arrived for a while.
	// Unless it is reached, Why says what fails, starting with the peer's name.
	Reached, Missed bool
	Why             string
	// Hears and Misses are the peer's recent report about other nodes.
	Hears, Misses []raft.NodeID
	RoundTrip     time.Duration
}

// Group is a group as its replica on this node knows it.
type Group struct {
	Name    string
	Members raft.Configuration
	// Replicas is the number of nodes on which the group is placed, or 0 for all nodes.
	Replicas int
}

// Problems returns the member's problems, the most severe first, or nil.
func (v *View) Problems() []model.Problem {
	all := slices.Concat(v.membersDown(), v.partitions(), v.longRoundTrips())
	for i := range v.Groups {
		all = append(all, v.margin(&v.Groups[i])...)
	}
	return ordered(joinGroups(append(all, v.Local...)))
}

// peer returns a peer, or nil.
func (v *View) peer(id raft.NodeID) *Peer {
	if i := slices.IndexFunc(v.Peers, func(p Peer) bool { return p.ID == id }); i >= 0 {
		return &v.Peers[i]
	}
	return nil
}

// joinGroups joins the problems that differ only in their groups.
func joinGroups(all []model.Problem) []model.Problem {
	return join(all, func(p *model.Problem) (same []string, joined *[]string) { return p.Nodes, &p.Groups })
}

// joinNodes joins the problems that differ only in their nodes.
func joinNodes(all []model.Problem) []model.Problem {
	all = join(all, func(p *model.Problem) (same []string, joined *[]string) { return p.Groups, &p.Nodes })
	for _, p := range all {
		if p.Code != Partition { // Its order is its direction.
			slices.Sort(p.Nodes)
		}
	}
	return all
}

func join(all []model.Problem, lists func(*model.Problem) (same []string, joined *[]string)) (out []model.Problem) {
	type member struct {
		problem int
		name    string
	}
	places, listed := map[[5]string]int{}, map[member]bool{}
	for _, p := range all {
		same, joined := lists(&p)
		names := *joined
		key := [5]string{p.Code, string(p.Severity), p.Cause, p.Next, strings.Join(same, "\x00")}
		i, known := places[key]
		if !known {
			i = len(out)
			places[key] = i
			*joined = nil
			out = append(out, p)
		}
		_, joined = lists(&out[i])
		for _, name := range names {
			if !listed[member{i, name}] {
				listed[member{i, name}] = true
				*joined = append(*joined, name)
			}
		}
	}
	return out
}

// ordered sorts by severity, and puts causes before their effects.
func ordered(all []model.Problem) []model.Problem {
	causes := []string{RoundTrip, Partition, MemberDown, ClusterSplit}
	slices.SortStableFunc(all, func(a, b model.Problem) int {
		return cmp.Or(cmp.Compare(a.Severity, b.Severity), slices.Index(causes, b.Code)-slices.Index(causes, a.Code))
	})
	return all
}

// names returns the names of nodes, without the suffixes of those that have rejoined.
func names(ids ...raft.NodeID) (out []string) {
	for _, id := range ids {
		out = append(out, string(id.Name()))
	}
	return out
}
