package rafttest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/raft"
)

// distant is a group with default settings whose messages are delayed. Each pair of nodes keeps the order of its
// appends, and that of its other messages.
type distant struct {
	*simulation
	t *testing.T
	// delay returns how long a message takes.
	delay    func(p *packet) time.Duration
	inFlight []delayedPacket
	// entries counts the entries in all appends.
	entries int
}

type delayedPacket struct {
	packet
	due raft.Monotonic
}

func newDistant(t *testing.T, seed uint64, voters int, roundTrip time.Duration) *distant {
	ids := []raft.NodeID{"n1", "n2", "n3", "n4", "n5"}[:voters]
	c, err := newCluster(membership(ids, nil, nil), raft.Config{Seed: seed})
	require.NoError(t, err)
	d := &distant{simulation: &simulation{cluster: c, rates: make([]int, voters)}, t: t}
	d.delay = func(*packet) time.Duration { return roundTrip / 2 }
	return d
}

func (d *distant) hold(p *packet) bool {
	d.entries += len(p.entries)
	d.inFlight = append(d.inFlight, delayedPacket{*p, d.time.Add(d.delay(p))})
	return true
}

func (d *distant) tick() {
	d.lose = nil
	var later []delayedPacket
	for _, p := range d.inFlight {
		if p.due > d.time.Add(tick) {
			later = append(later, p)
		} else if err := d.arrive(p.packet, false); err != nil {
			d.t.Fatal(err)
		}
	}
	d.inFlight = later
	d.lose = d.hold
	if err := d.round(); err != nil {
		d.t.Fatal(err)
	}
}

// until runs the group until done returns true, and returns how long that took.
func (d *distant) until(done func() bool) time.Duration {
	start := d.time
	for !done() {
		d.tick()
		if d.time.Sub(start) > time.Minute {
			d.t.Fatal("the group made no progress for a minute")
		}
	}
	return d.time.Sub(start)
}

func (d *distant) awaitLeader(other *replica) (*replica, time.Duration) {
	took := d.until(func() bool { return d.leader(other) != nil })
	return d.leader(other), took
}

func (d *distant) follower(leader *replica) *replica {
	return d.replicas[(slices.Index(d.replicas, leader)+1)%len(d.replicas)]
}

const farRoundTrip = 300 * time.Millisecond

func TestDistantNodesReplaceAKilledLeader(t *testing.T) {
	t.Parallel()
	for _, voters := range []int{3, 5} {
		var times []time.Duration
		for seed := range tier.Pick[uint64](15, 500) {
			d := newDistant(t, seed, voters, farRoundTrip)
			dead, _ := d.awaitLeader(nil)
			d.crash(dead, loseAll)
			d.inFlight = slices.DeleteFunc(d.inFlight, func(p delayedPacket) bool { return p.From == dead.id })
			for _, r := range d.replicas {
				if r.core != nil {
					r.core.Unreachable(dead.id)
				}
			}
			_, took := d.awaitLeader(dead)
			times = append(times, took)
		}
		slices.Sort(times)
		t.Logf("%d voters: median %s, worst %s", voters, times[len(times)/2], times[len(times)-1])
		require.Less(t, times[len(times)/2], 1500*time.Millisecond, "four round trips")
		require.Less(t, times[len(times)-1], 4*time.Second)
	}
}

func TestDistantFollowersFinishTheirReads(t *testing.T) {
	t.Parallel()
	for _, voters := range []int{3, 5} {
		t.Run(fmt.Sprint(voters), func(t *testing.T) {
			d := newDistant(t, 1, voters, farRoundTrip)
			leader, _ := d.awaitLeader(nil)
			follower := d.follower(leader)
			_, err := d.read(follower, Core.ForwardRead)
			require.NoError(t, err)
			took := d.until(func() bool { return d.stats.Reads+d.stats.ReadsFailed > 0 })
			require.Zero(t, d.stats.ReadsFailed)
			require.LessOrEqual(t, took, 2*farRoundTrip+5*tick)
		})
	}
}

func TestDistantTransferSucceedsUnderLoad(t *testing.T) {
	t.Parallel()
	d := newDistant(t, 1, 3, farRoundTrip)
	leader, _ := d.awaitLeader(nil)
	target, term := d.follower(leader), leader.core.Status().State.Term
	write := func() error { return leader.core.Propose([]raft.Entry{{Kind: raft.KindData, Size: 64}}) }
	require.NoError(t, write())
	require.NoError(t, leader.core.Transfer(target.id))
	d.until(func() bool {
		require.Error(t, write(), "an entry after the request to campaign would defeat the target")
		return d.leader(leader) != nil
	})
	require.Same(t, target, d.leader(leader))
	require.Equal(t, term+1, target.core.Status().State.Term)
}

// slowAppends makes each append with entries take perAppend, one after the other.
func (d *distant) slowAppends(perAppend time.Duration) {
	free := map[raft.NodeID]raft.Monotonic{}
	d.delay = func(p *packet) time.Duration {
		if p.Type != raft.MsgAppend {
			return 0
		}
		free[p.To] = max(free[p.To], d.time)
		if len(p.entries) > 0 {
			free[p.To] = free[p.To].Add(perAppend)
		}
		return free[p.To].Sub(d.time)
	}
}

func TestSlowAppendsAreSentOnceByOneLeader(t *testing.T) {
	t.Parallel()
	d := newDistant(t, 1, 3, 0)
	leader, _ := d.awaitLeader(nil)
	before := leader.core.Status()
	d.slowAppends(3 * time.Second)
	d.entries = 0
	const writes = 4
	for range writes {
		require.NoError(t, leader.core.Propose([]raft.Entry{{Kind: raft.KindData, Size: 64}}))
		d.tick()
	}
	d.until(func() bool {
		for _, r := range d.replicas {
			leader.core.(*raft.Core).Receiving(r.id)
		}
		return leader.commit >= before.Last.Index+writes
	})
	require.Equal(t, before.State.Term, leader.core.Status().State.Term)
	require.Equal(t, 2*writes, d.entries)
}

// The link is still busy with the entries of an earlier term.
func TestANewLeaderWaitsForABusyLink(t *testing.T) {
	t.Parallel()
	d := newDistant(t, 1, 3, 0)
	free := d.time.Add(20 * time.Second)
	d.delay = func(p *packet) time.Duration {
		if p.Type != raft.MsgAppend {
			return 0
		}
		return max(free.Sub(d.time), 0)
	}
	terms := map[raft.Term]bool{}
	d.until(func() (committed bool) {
		for _, r := range d.replicas {
			if status := r.core.Status(); status.Role == raft.Leader {
				terms[status.State.Term] = true
				committed = d.time > free && r.commit == status.Last.Index
			}
			for _, peer := range d.replicas {
				r.core.(*raft.Core).Receiving(peer.id)
			}
		}
		return committed
	})
	require.Len(t, terms, 1)
}

// The bytes that a peer receives may all belong to other groups.
func TestOtherTrafficDoesNotKeepAStuckLeader(t *testing.T) {
	t.Parallel()
	for name, lost := range map[string]func(*packet) bool{
		"entries are lost":          func(p *packet) bool { return len(p.entries) > 0 },
		"acknowledgements are lost": func(p *packet) bool { return p.Type == raft.MsgAppendResp },
	} {
		t.Run(name, func(t *testing.T) {
			d := newDistant(t, 1, 3, 0)
			leader, _ := d.awaitLeader(nil)
			d.delay = func(p *packet) time.Duration {
				if lost(p) {
					return time.Hour
				}
				return 0
			}
			require.NoError(t, leader.core.Propose([]raft.Entry{{Kind: raft.KindData, Size: 64}}))
			took := d.until(func() bool {
				for _, r := range d.replicas {
					leader.core.(*raft.Core).Receiving(r.id)
				}
				return leader.core.Status().Role != raft.Leader
			})
			require.Less(t, took, 3*time.Second, "three times the default CommitTimeout")
		})
	}
}
