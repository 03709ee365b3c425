package catalog

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/raft"
)

var firstSeed = flag.Uint64("seed", tier.Seed(), "the first seed of the test of decisions and plans")

func TestNoDecisionOrPlanGivesUpANeededCopy(t *testing.T) {
	for i := range tier.Pick[uint64](150, 5000) {
		seed := *firstSeed + i
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			f := newFleet(t, 3, "a1 a2? b1 b2? c1 c2? c3?")
			if rng.IntN(2) == 0 {
				f.declare("everywhere")
			}
			f.spread(1, 3)
			f.spread(1, 1+rng.IntN(5))
			for range 40 {
				f.disturb(rng)
				if rng.IntN(2) == 0 {
					f.checkDecision()
				}
				for _, g := range slices.Clone(f.Groups) {
					f.checkPlans(&g, rng)
					for range rng.IntN(3) {
						f.leads(&f.State, g.Definition)
					}
				}
			}
		})
	}
}

// disturb changes the condition of a node, or leaves a group with a voter too many.
func (f *fleet) disturb(rng *rand.Rand) {
	hosts := f.hosts(nil)
	id := hosts[rng.IntN(len(hosts))]
	g := &f.Groups[rng.IntN(len(f.Groups))]
	switch event := rng.IntN(16); {
	case event == 0 && !g.Everywhere() && g.Placement.Replicas > 2:
		g.Placement = &Placement{Replicas: g.Placement.Replicas - 1}
	case event < 4:
		f.contact[id] = Silent + Contact(rng.IntN(3))
	default:
		f.contact[id] = Answers
		f.says(id, Announcement{Able: rng.IntN(6) > 0, Leaving: rng.IntN(5) == 0, Starting: rng.IntN(6) == 0})
	}
}

func (f *fleet) isUp(id raft.NodeID) bool  { return f.Node(id).Stays() && !f.Node(id).isAway() }
func (f *fleet) isFit(id raft.NodeID) bool { return f.isUp(id) && f.runs(id) && f.Node(id).Able }

func (f *fleet) hasQuorum(g *Group) bool {
	return g.HasMajority(func(id raft.NodeID) bool { return !f.Node(id).Absent })
}

func countIf(ids []raft.NodeID, is func(raft.NodeID) bool) (n int) {
	for _, id := range ids {
		n += oneIf(is(id))
	}
	return n
}

// checkDecision applies the policy's next decision.
func (f *fleet) checkDecision() {
	before := f.clone()
	moves := f.decides()
	require.Len(f.t, f.Voters(), 3)
	for old := range before.staying {
		switch f.role(old.ID) {
		case old.Role:
		case Voter:
			require.True(f.t, f.isFit(old.ID), "%s gets a vote", old.ID)
		case Removed:
			require.Equal(f.t, Learner, old.Role, "%s is forgotten while it votes in the catalog", old.ID)
			for g := range before.running {
				require.False(f.t, f.members(g).IsVoter(old.ID), "%s is forgotten while it votes in %s", old.ID, g.Name)
			}
		}
	}
	for _, m := range moves {
		f.checkMove(before, m)
	}
}

func (f *fleet) checkMove(before *State, m Move) {
	g := before.Placed(m.Group)
	planned := before.plannedVoters(g)
	hasCopy := func(id raft.NodeID) bool { return g.Members.IsVoter(id) && f.isUp(id) }
	if m.To == raft.None {
		if hasCopy(m.From) {
			require.Greater(f.t, countIf(planned, hasCopy), int(g.Placement.Replicas), "%v drops a needed copy", m)
		}
		return
	}
	if g.Members.IsVoter(m.To) { // It cancels a move.
		return
	}
	require.True(f.t, f.isUp(m.To) && f.runs(m.To), "%v has a target that is not running", m)
	switch {
	case hasCopy(m.From): // It only improves the spread.
		require.True(f.t, f.isFit(m.To), "%v has a target that can't make the copy", m)
		require.Len(f.t, planned, countIf(planned, f.isFit), "%v is in a group that is at risk", m)
		for other := range before.placed {
			if f.hasQuorum(other) {
				require.Equal(f.t, other.Members.Voters(), before.plannedVoters(other), "%v is not the only move", m)
			}
		}
	case !f.isUp(m.From):
		require.True(f.t, f.hasQuorum(g), "%v is in a group that can't make a copy", m)
	}
}

// checkPlans checks each step that a leader could take, whose view of the nodes need not be the catalog's.
func (f *fleet) checkPlans(g *Group, rng *rand.Rand) {
	lost, caughtUp := map[raft.NodeID]bool{}, map[raft.NodeID]bool{}
	for _, m := range g.Members.Members {
		lost[m.ID] = rng.IntN(4) == 0
		caughtUp[m.ID] = !lost[m.ID] && rng.IntN(4) > 0
	}
	view := Peers{func(id raft.NodeID) bool { return caughtUp[id] }, func(id raft.NodeID) bool { return lost[id] }}
	steps, intended := f.Plan(g, view), f.plannedVoters(g)
	if g.Everywhere() {
		steps = append(steps, f.PlanOwn(g.Members, view)...)
		intended = f.Voters()
	}
	for _, step := range steps {
		voters := changed(g.Members, step).Voters()
		require.GreaterOrEqual(f.t, len(voters), len(intended), "%v takes a needed vote of %s", step, g.Name)
		nextToGo := slices.DeleteFunc(slices.Clone(voters), func(id raft.NodeID) bool {
			return slices.Contains(intended, id)
		})
		for _, c := range step {
			switch had, has := g.Members.IsVoter(c.ID), slices.Contains(voters, c.ID); {
			case has && !had:
				require.True(f.t, caughtUp[c.ID] && !f.Node(c.ID).Leaving, "%v promotes a node without a lasting copy", step)
			case had && !has && !lost[c.ID]:
				require.Zero(f.t, countIf(nextToGo, view.Lost), "%v keeps a lost voter instead of a running one", step)
			}
		}
	}
}
