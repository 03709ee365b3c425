package retry_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc/retry"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
)

// routesOf knows n endpoints.
func routesOf(n int) *retry.Routes {
	t := &retry.Routes{}
	for range n {
		t.Add()
	}
	return t
}

func answered(code rpc.Code) retry.Outcome {
	return retry.Outcome{Status: retry.Answered, Code: code, Leader: retry.NoEndpoint}
}

func led(by retry.Endpoint) retry.Outcome {
	return retry.Outcome{Status: retry.Answered, Code: rpc.CodeNotLeader, Leader: by}
}

var (
	served  = retry.Outcome{Status: retry.Served}
	lost    = retry.Outcome{Status: retry.Lost}
	unsent  = retry.Outcome{Status: retry.Unsent}
	slow    = retry.Outcome{Status: retry.Slow}
	removed = answered(rpc.CodeCompacted)

	write      = retry.Request{Group: "kv", Writes: true}
	repeatable = retry.Request{Group: "kv", Writes: true, Repeatable: true}
	read       = retry.Request{Group: "kv", Repeatable: true}
	anywhere   = retry.Request{Group: "kv", Repeatable: true, AnyReplica: true}
	nearby     = retry.Request{Group: "kv", Repeatable: true, AnyReplica: true, PreferNearest: true}
)

// TestCalls tells calls: where each attempt is made, what comes of it, and what follows.
func TestCalls(t *testing.T) {
	t.Parallel()
	type attempt struct {
		at   retry.Endpoint
		came retry.Outcome
		then retry.Step
	}
	for name, c := range map[string]struct {
		request  retry.Request
		attempts []attempt
		doubt    bool
		next     retry.Endpoint // where the next call like it goes
	}{
		"served":                 {write, []attempt{{0, served, retry.Finish}}, false, 0},
		"refused":                {write, []attempt{{0, answered(rpc.CodeBadRequest), retry.Finish}}, false, 0},
		"unreachable":            {write, []attempt{{0, unsent, retry.RetryAfterPause}, {1, served, retry.Finish}}, false, 1},
		"removed on one replica": {anywhere, []attempt{{0, removed, retry.RetryElsewhere}, {1, served, retry.Finish}}, false, 0},
		"removed, and nobody else is there": {read, []attempt{
			{0, removed, retry.RetryElsewhere}, {1, unsent, retry.RetryElsewhere},
			{2, answered(rpc.CodeUnavailable), retry.RetryElsewhere}, {retry.NoEndpoint, retry.Outcome{}, 0},
		}, false, 0},
		"given up":                     {nearby, []attempt{{0, retry.Outcome{Status: retry.Lost, Canceled: true}, retry.RetryAfterPause}}, false, 0},
		"a write without an answer":    {write, []attempt{{0, lost, retry.Finish}}, true, 1},
		"a write of uncertain outcome": {write, []attempt{{0, answered(rpc.CodeUncertain), retry.Finish}}, true, 1},
		"a read without an answer":     {read, []attempt{{0, lost, retry.RetryAfterPause}, {1, lost, retry.RetryAfterPause}, {2, served, retry.Finish}}, false, 2},
		"a read that takes long":       {read, []attempt{{0, slow, retry.RetryAfterPause}, {1, served, retry.Finish}}, false, 1},
		"what may be repeated":         {repeatable, []attempt{{0, lost, retry.RetryAfterPause}, {1, answered(rpc.CodeUncertain), retry.RetryAfterPause}, {2, served, retry.Finish}}, true, 2},
		"repeated and refused":         {repeatable, []attempt{{0, lost, retry.RetryAfterPause}, {1, answered(rpc.CodeFutureRevision), retry.Finish}}, true, 1},
		"the leader is named":          {write, []attempt{{0, led(2), retry.FollowLeader}, {2, served, retry.Finish}}, false, 2},
		"no leader is named":           {write, []attempt{{0, led(retry.NoEndpoint), retry.RetryAfterPause}, {1, served, retry.Finish}}, false, 1},
		"a node names itself":          {write, []attempt{{0, led(0), retry.RetryAfterPause}, {1, served, retry.Finish}}, false, 1},
		"the leader can't be reached":  {write, []attempt{{0, led(2), retry.FollowLeader}, {2, unsent, retry.RetryAfterPause}, {1, served, retry.Finish}}, false, 1},
		"nodes disagree on who leads": {write, []attempt{
			{0, led(1), retry.FollowLeader}, {1, led(0), retry.FollowLeader}, {0, led(1), retry.FollowLeader},
			{1, led(0), retry.RetryAfterPause}, {0, led(1), retry.FollowLeader},
		}, false, 1},
		"a busy leader is asked again": {write, []attempt{{0, answered(rpc.CodeBusy), retry.RetryAfterPause}, {0, served, retry.Finish}}, false, 0},
		"a busy replica is not":        {anywhere, []attempt{{0, answered(rpc.CodeTimeout), retry.RetryAfterPause}, {1, served, retry.Finish}}, false, 1},
		"a node that goes": {write, []attempt{
			{0, answered(rpc.CodeClosed), retry.RetryAfterPause}, {1, answered(rpc.CodeUnavailable), retry.RetryAfterPause},
			{2, served, retry.Finish},
		}, false, 2},
		"the nearest is left when it fails": {nearby, []attempt{{0, unsent, retry.RetryAfterPause}, {1, served, retry.Finish}}, false, 1},
		"the nearest is not the leader's":   {nearby, []attempt{{0, led(2), retry.FollowLeader}, {1, served, retry.Finish}}, false, 1},
		"around damage": {read, []attempt{
			{0, answered(rpc.CodeCorrupt), retry.RetryElsewhere}, {1, led(0), retry.FollowLeader},
			{2, served, retry.Finish},
		}, false, 2},
		"damage everywhere": {read, []attempt{{0, answered(rpc.CodeCorrupt), retry.RetryElsewhere}, {1, answered(rpc.CodeCorrupt), retry.RetryElsewhere},
			{2, answered(rpc.CodeCorrupt), retry.RetryElsewhere}, {at: retry.NoEndpoint}}, false, 0},
		"a write that meets damage": {write, []attempt{{0, answered(rpc.CodeCorrupt), retry.Finish}}, false, 0},
	} {
		t.Run(name, func(t *testing.T) {
			routes := routesOf(3)
			call := retry.Call{Request: c.request}
			for i, a := range c.attempts {
				at := call.Target(routes, 0)
				require.Equal(t, a.at, at, "attempt %d", i)
				if at != retry.NoEndpoint {
					require.Equal(t, a.then, call.After(routes, at, a.came, 0), "attempt %d", i)
				}
			}
			require.Equal(t, c.doubt, call.Uncertain())
			again := retry.Call{Request: c.request}
			require.Equal(t, c.next, again.Target(routes, 0))
		})
	}
}

// TestTheNearestIsTriedAgain: half a minute after it failed.
func TestTheNearestIsTriedAgain(t *testing.T) {
	t.Parallel()
	routes := routesOf(2)
	call := retry.Call{Request: nearby}
	require.Equal(t, retry.RetryAfterPause, call.After(routes, 0, unsent, time.Second))
	require.Equal(t, retry.Endpoint(1), call.Target(routes, 30*time.Second))
	require.Equal(t, retry.Endpoint(0), call.Target(routes, 31*time.Second))
}

// TestAStreamThatMovesForgets: progress clears the earlier damage and resets the backoff.
func TestAStreamThatMovesForgets(t *testing.T) {
	t.Parallel()
	routes, limits, random := routesOf(1), retry.Limits{MinPause: 10, MaxPause: 1000}, rand.New(rand.NewPCG(1, 1))
	call := retry.Call{Request: anywhere}
	require.Equal(t, retry.RetryElsewhere, call.After(routes, 0, answered(rpc.CodeCorrupt), 0))
	for range 8 {
		call.Pause(limits, random)
	}
	call.NoteAlive(false)
	require.Equal(t, retry.NoEndpoint, call.Target(routes, 0))
	require.LessOrEqual(t, call.Pause(limits, random), time.Duration(10))
	call.NoteAlive(true)
	require.Equal(t, retry.Endpoint(0), call.Target(routes, 0))
}

// TestPausesDouble: each is between half of its length and all of it.
func TestPausesDouble(t *testing.T) {
	t.Parallel()
	seed := tier.Seed()
	t.Logf("seed %d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	call := retry.Call{Request: read}
	for _, most := range []time.Duration{10, 20, 40, 80, 100, 100} {
		pause := call.Pause(retry.Limits{MinPause: 10, MaxPause: 100}, random)
		require.GreaterOrEqual(t, pause, most/2)
		require.LessOrEqual(t, pause, most)
	}
}

// TestWhoIsWaitedFor: a write for as long as its node lives; a read as well, while others are
// asked, for a shorter time each.
func TestWhoIsWaitedFor(t *testing.T) {
	t.Parallel()
	long := retry.Call{Request: write}
	require.Equal(t, rpc.Timeouts{Silence: 5, Total: 100}, long.Timeouts(5, 100))
	require.Equal(t, rpc.Timeouts{Silence: 5}, long.Timeouts(5, 0))
	long = retry.Call{Request: read}
	require.Equal(t, rpc.Timeouts{Silence: 5, Total: 100, Slow: 5}, long.Timeouts(5, 100))
	long.After(routesOf(2), 0, slow, 0)
	require.Equal(t, rpc.Timeouts{Silence: 5, Total: 5}, long.Timeouts(5, 100))
	require.Equal(t, rpc.Timeouts{Silence: 5, Total: 3}, long.Timeouts(5, 3))
}

// Where nodes go on naming a leader that the client can't reach, one of them serves for it, in
// later calls, too, for a while.
func TestOthersServeForALeaderOutOfReach(t *testing.T) {
	t.Parallel()
	const follower, leader = 0, 1
	routes, now := routesOf(2), time.Duration(0)
	call := retry.Call{Request: write}
	for !call.ShouldForward(routes, now) {
		require.Less(t, now, 2*time.Second)
		if call.Target(routes, now) == follower {
			require.Equal(t, retry.FollowLeader, call.After(routes, follower, led(leader), now))
		}
		require.Equal(t, retry.RetryAfterPause, call.After(routes, leader, unsent, now))
		now += 100 * time.Millisecond
	}
	require.GreaterOrEqual(t, now, time.Second, "an election takes less")
	require.Equal(t, retry.Endpoint(follower), call.Target(routes, now))
	require.Equal(t, retry.Finish, call.After(routes, follower, served, now))

	next := retry.Call{Request: write}
	require.True(t, next.ShouldForward(routes, now))
	require.Equal(t, retry.Endpoint(follower), next.Target(routes, now))
	require.False(t, next.ShouldForward(routes, now+time.Hour), "then it tries to reach the leader again")
}

func TestEveryEndpointIsTriedBeforeForwardingToALeaderWithoutAnAddress(t *testing.T) {
	const endpoints = 5
	nameOnly := led(retry.NoEndpoint)
	nameOnly.LeaderNamed = true
	routes, now := routesOf(endpoints), time.Duration(0)
	call := retry.Call{Request: write}
	for attempt := range endpoints {
		require.False(t, call.ShouldForward(routes, now))
		at := call.Target(routes, now)
		require.EqualValues(t, attempt, at)
		require.Equal(t, retry.RetryAfterPause, call.After(routes, at, nameOnly, now))
		now += 2 * time.Second
	}
	require.True(t, call.ShouldForward(routes, now))
}
