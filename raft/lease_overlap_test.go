package raft_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/raft"
)

// requireNoOverlap runs a leader's lease and the follower that promised it side by side, from the
// moment of the promise. The follower's clock is a tenth faster, which is the drift that a lease
// allows for. The follower must not vote for another node while the leader serves reads by the lease.
func requireNoOverlap(t *testing.T, follower *raft.Core, followerNow raft.Monotonic) {
	t.Helper()
	leader, sent := leasedLeader(t)
	require.NoError(t, leader.Step(promiseOf(1, sent), nil))
	_, leased := leader.LeaseRead(sent)
	require.True(t, leased)
	for passed := raft.Monotonic(0); passed < second; passed += millisecond {
		follower.Tick(followerNow + passed + passed/10)
		if votes(t, follower, false, 0) {
			_, leased := leader.LeaseRead(sent + passed)
			require.False(t, leased, "the follower votes %d ms after its promise", passed/millisecond)
			return
		}
	}
	require.Fail(t, "the follower never votes")
}

func TestLeaseEndsBeforeAFasterFollowerVotes(t *testing.T) {
	follower := newLeased(t)
	follower.Tick(0)
	follower.Tick(500 * millisecond)
	require.NoError(t, follower.Step(heartbeat(1), nil))
	requireNoOverlap(t, follower, 500*millisecond)
}

// The follower restarts right after its promise, of which nothing is on disk.
func TestLeaseEndsBeforeARestartedFollowerVotes(t *testing.T) {
	requireNoOverlap(t, newLeased(t), 7*second)
}
