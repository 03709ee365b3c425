package sim

import (
	"errors"
	"flag"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

var joinSeeds = flag.Uint64("join-seeds", tier.Pick[uint64](1, 2), "how many seeds TestNodesJoinUnderFaults runs")

// openCluster starts three nodes that let others join.
func openCluster(t *testing.T, seed uint64) *members {
	opts := powerOptions(seed, false, nil)
	opts.AllowJoin = true
	m := &members{Cluster: NewCluster(opts), t: t}
	for _, s := range m.servers {
		require.NoError(t, s.Start())
	}
	m.write(5)
	return m
}

// restartWithoutCatalog leaves the disks as a release without a catalog would have, and starts all nodes but one. The
// catalog can't begin without that member, so nodes join group by group.
func (m *members) restartWithoutCatalog(down *Server) {
	for _, s := range m.servers {
		s.Kill()
		require.NoError(m.t, errors.Join(
			s.disk.RemoveAll("data/CLUSTER"), s.disk.RemoveAll("data/catalog"), s.disk.SyncDir("data")))
	}
	for _, s := range m.servers {
		if s != down {
			require.NoError(m.t, s.Start())
		}
	}
}

// seeded starts a node that joins by itself.
func (m *members) seeded(replace raft.NodeID) *Server {
	s := m.Add()
	s.seeds, s.replace = []string{"memory:n2", "memory:n3"}, replace
	require.NoError(m.t, s.Start())
	return s
}

func (m *members) runFor(d time.Duration) {
	end := m.Now() + d
	m.until("time to pass", func() bool { return m.Now() >= end })
}

// inStore returns a node as the store's leader has it.
func (m *members) inStore(id raft.NodeID) (raft.Member, bool) {
	if l := m.Leader(kvGroup); l != nil {
		return l.node.Group(kvGroup).Members().Configuration.Member(id)
	}
	return raft.Member{}, false
}

// joinRun injects faults while nodes join, and checks after every step that
//   - the replaced member loses its vote only after it has been unreachable for seconds;
//   - no format is active that a member does not know;
//   - a forwarded change is made if its caller is told so, and never if it is told that it was not.
type joinRun struct {
	*members
	random *rand.Rand
	// old is the member to replace. It has run without a partition since upSince, and had done so for
	// some time at lastWell. replaced has the groups in which it has lost its vote.
	old               *Server
	upSince, lastWell time.Duration
	replaced          map[string]bool
	partitioned       bool
	// Each forwarded change sets a new priority. pending has those without an outcome.
	priority uint16
	pending  map[uint16]*replica.PendingChange
	refused  map[uint16]error
	appended map[uint16]bool
}

func (r *joinRun) run(d time.Duration) {
	end := r.Now() + d
	r.until("time to pass", func() bool {
		r.check()
		return r.Now() >= end
	})
}

func (r *joinRun) check() {
	if r.old.node == nil || r.partitioned {
		r.upSince = r.Now()
	} else if r.Now()-r.upSince > 100*time.Millisecond {
		r.lastWell = r.Now()
	}
	if r.Steps%8 != 0 {
		return
	}
	for _, s := range r.servers {
		if s.node != nil {
			for _, g := range s.node.Groups() {
				r.checkReplica(g)
			}
		}
	}
	for priority, p := range r.pending {
		entry, known, err := p.Poll()
		switch {
		case !known:
			continue
		case err == nil && (len(entry.Configuration.Members) == 0 || entry.Configuration.Members[0].Priority < priority):
			r.t.Fatalf("seed %d: priority %d is acknowledged with %v", r.opts.Seed, priority, entry)
		case err != nil && !errors.Is(err, node.ErrUncertain):
			r.refused[priority] = err
		}
		delete(r.pending, priority)
	}
}

func (r *joinRun) checkReplica(g *replica.Group) {
	active := g.Members()
	if len(active.Configuration.Members) == 0 {
		return
	}
	if !active.Configuration.IsVoter(r.old.id) && !r.replaced[g.Name()] {
		r.replaced[g.Name()] = true
		require.Greater(r.t, r.Now()-r.lastWell, 4*time.Second, "seed %d: a live member is replaced", r.opts.Seed)
	}
	if active.ID.Index <= g.Committed() {
		r.appended[active.Configuration.Members[0].Priority] = true
	}
}

// forward has a node ask for a change.
func (r *joinRun) forward(s *Server) {
	r.priority++
	change := raft.MemberChange{Kind: raft.SetPriority, ID: "n1", Priority: r.priority}
	g := s.node.Group(logGroup)
	seen := g.Members().ID // so that a late request can't lower the priority
	if p, err := g.SubmitChangeAnywhere([]raft.MemberChange{change}, &seen); err == nil {
		r.pending[r.priority] = p
	}
}

// fault makes one thing go wrong for less than a second, and repairs it.
func (r *joinRun) fault(spared *Server) {
	pick := func() *Server { return r.servers[r.random.IntN(len(r.servers))] }
	if s := pick(); s.node != nil {
		r.forward(s)
	}
	r.run(between(r.random, 0, 20*time.Millisecond)/time.Duration(1+r.random.IntN(100)) + 1)
	s, other := pick(), pick()
	switch kind := r.random.IntN(4); {
	case s.node == nil:
	case kind == 0:
		s.PowerCut()
	case kind == 1:
		s.disk.CrashAt(s.disk.Ops() + 1 + r.random.IntN(8))
	case kind == 2:
		r.network.Break(s.id, other.id)
	default:
		r.partitioned = true
		r.network.Hold(s.id, other.id)
	}
	r.run(between(r.random, 10*time.Millisecond, 800*time.Millisecond))
	r.partitioned = false
	r.network.HealAll()
	r.restartAll(spared)
	r.run(between(r.random, 150*time.Millisecond, 400*time.Millisecond))
}

func (r *joinRun) restartAll(spared *Server) {
	for _, s := range r.servers {
		if s.node == nil && s != spared {
			require.NoError(r.t, s.Start())
		}
	}
}

func TestNodesJoinUnderFaults(t *testing.T) {
	for seed := uint64(1); seed <= *joinSeeds; seed++ {
		r := &joinRun{members: openCluster(t, seed), random: rand.New(rand.NewPCG(seed, 7)),
			replaced: map[string]bool{}, pending: map[uint16]*replica.PendingChange{}, refused: map[uint16]error{},
			appended: map[uint16]bool{}}
		r.old = r.servers[1]
		r.write(r.random.IntN(80)) // with many, the new nodes need a snapshot
		var down *Server
		if seed%2 == 0 {
			down = r.old
			r.restartWithoutCatalog(down)
		}
		r.upSince, r.lastWell = r.Now(), r.Now()
		joiners := []*Server{r.seeded(raft.None), r.seeded(r.old.id)}
		for range 8 {
			r.fault(down)
		}
		if r.old.node != nil {
			r.old.PowerCut()
		}
		for range 14 {
			r.fault(r.old)
		}
		r.until("both nodes to join", func() bool {
			r.restartAll(r.old)
			r.check()
			return !slices.ContainsFunc(joiners, func(s *Server) bool { return s.node == nil || s.node.Joining() != nil })
		})
		r.run(time.Second)
		for _, g := range joiners[1].node.Groups() {
			require.Equal(t, []raft.NodeID{"n1", "n3", "n4", "n5"}, g.Members().Configuration.Voters(), "seed %d", seed)
		}
		require.EqualValues(t, config.HighestFormat, joiners[1].node.Group(kvGroup).Format(), "seed %d", seed)
		for priority, err := range r.refused {
			require.False(t, r.appended[priority], "seed %d: priority %d was set, and its caller told: %v", seed, priority, err)
		}
		require.NoError(t, r.Violation(), "seed %d", seed)
	}
}

func TestAMemberThatComesBackIsNotReplaced(t *testing.T) {
	m := openCluster(t, 1)
	old := m.servers[1]
	old.PowerCut()
	s := m.seeded(old.id)
	m.runFor(4 * time.Second)
	_, added := m.inStore(s.id)
	require.False(t, added, "the member may only be restarting")
	m.until("the new node to be a learner", func() bool {
		_, added := m.inStore(s.id)
		return added
	})
	s.PowerCut()
	require.NoError(t, old.Start())
	m.runFor(time.Second)
	require.NoError(t, s.Start())
	m.runFor(10 * time.Second)
	member, _ := m.inStore(old.id)
	require.True(t, member.Voter)
	require.ErrorContains(t, s.node.Joining(), "replaced only once it is lost")
}

func TestANodeRemovedWhileJoiningDoesNotAddItselfBack(t *testing.T) {
	for reason, writes := range map[string]int{"does not add itself back": 0, "may have been removed": 600} {
		m := openCluster(t, 2)
		m.change(raft.MemberChange{Kind: raft.DemoteMember, ID: "n1"}) // The store must do without it and the new node.
		m.restartWithoutCatalog(m.servers[0])
		s := m.removeWhileJoining(writes)
		m.until("the refusal", func() bool {
			_, added := m.inStore(s.id)
			require.False(t, added, "it has added itself back")
			return strings.Contains(s.node.Joining().Error(), reason)
		})
		m.runFor(3 * time.Second)
		_, added := m.inStore(s.id)
		require.False(t, added)
	}
}

func TestTheCatalogDoesNotAddBackANodeRemovedWhileJoining(t *testing.T) {
	for _, writes := range []int{0, 600} {
		m := openCluster(t, 2)
		s := m.removeWhileJoining(writes)
		m.until("the end of the join", func() bool { // It may remain a member of the other group.
			return s.node.Joining() == nil || errors.Is(s.node.Joining(), node.ErrJoinRefused)
		})
		m.runFor(3 * time.Second)
		_, added := m.inStore(s.id)
		require.False(t, added)
	}
}

// removeWhileJoining removes a joining node from the store while it is down, and starts it again.
func (m *members) removeWhileJoining(writes int) *Server {
	s := m.seeded(raft.None)
	m.until("the new node to get entries", func() bool { return s.node.Group(kvGroup).Synced() > 0 })
	s.PowerCut()
	m.change(raft.MemberChange{Kind: raft.RemoveMember, ID: s.id})
	m.write(writes) // with many, no log has the removal any more
	m.runFor(time.Second)
	require.NoError(m.t, s.Start())
	return s
}
