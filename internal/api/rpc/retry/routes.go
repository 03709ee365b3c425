package retry

import (
	"slices"
	"time"
)

// Endpoint identifies a client port. Endpoints are numbered from 0, in the order in which the
// client learned of them.
type Endpoint int

// NoEndpoint is no endpoint.
const NoEndpoint Endpoint = -1

// returnAfter is how long reads avoid the nearest endpoint after it has failed.
const returnAfter = 30 * time.Second

// forwardFor is how long other nodes forward a client's requests to a leader that it can't reach,
// before the client tries the leader again.
const forwardFor = 10 * time.Second

// Standing is what the cluster has last said about the node at an endpoint. An attempt at an address that nobody
// has any more takes a whole timeout, so calls try the likely endpoints only.
type Standing uint8

const (
	// Present is the standing of a new endpoint.
	Present Standing = iota
	// Unreachable endpoints are tried only by a call that has excluded all that are present.
	Unreachable
	// Departed endpoints are tried only if a node names them as the leader.
	Departed
)

// Routes is a client's routing state. The zero value has no endpoints.
type Routes struct {
	// count is how many endpoints there are.
	count int
	// standings has the endpoints that are not Present.
	standings map[Endpoint]Standing
	// turn selects the endpoint to try if no leader is known.
	turn int
	// nearest selects the endpoint that serves PreferNearest requests. left is when it last changed.
	nearest int
	left    time.Duration
	// leaders holds the endpoint of each group's leader, as far as is known.
	leaders map[string]Endpoint
	// forwardUntil has, for each group, the time until which its leader counts as unreachable.
	forwardUntil map[string]time.Duration
	// unaddressed has, for each group, the time since which nodes have named a leader without a usable address.
	// It outlives the calls, whose deadlines may be shorter than ForwardAfter.
	unaddressed map[string]time.Duration
}

// Add adds an endpoint and returns its number.
func (t *Routes) Add() Endpoint {
	t.count++
	return Endpoint(t.count - 1)
}

// Standing returns the standing of an endpoint.
func (t *Routes) Standing(at Endpoint) Standing { return t.standings[at] }

// SetStanding changes the standing of an endpoint. The caller keeps at least one endpoint from being Departed.
func (t *Routes) SetStanding(at Endpoint, s Standing) {
	if s == Present {
		delete(t.standings, at)
		return
	}
	if t.standings == nil {
		t.standings = map[Endpoint]Standing{}
	}
	t.standings[at] = s
}

// next returns the first endpoint of the best standing from turn on, other than those in without.
func (t *Routes) next(turn int, without []Endpoint) Endpoint {
	for _, standing := range []Standing{Present, Unreachable} {
		for i := range t.count {
			if at := Endpoint((turn + i) % t.count); t.standings[at] == standing && !slices.Contains(without, at) {
				return at
			}
		}
	}
	return NoEndpoint
}

// target returns the endpoint to try: that of the group's leader, if known, or the nearest one, or
// else one that was not the last to fail. It skips the endpoints in without, and returns NoEndpoint if
// no other is known.
func (t *Routes) target(r *Request, now time.Duration, without []Endpoint) Endpoint {
	turn := t.turn
	if r.PreferNearest {
		if t.nearest > 0 && now-t.left >= returnAfter {
			t.nearest = 0
		}
		if t.nearest == 0 && t.count > 0 && !slices.Contains(without, 0) {
			return 0 // whatever its standing, or reads might never return to it
		}
		turn = t.nearest
	} else if at, known := t.leaders[r.Group]; known && !slices.Contains(without, at) {
		return at
	}
	return t.next(turn, without)
}

// setLeader records that a group's leader is at an endpoint.
func (t *Routes) setLeader(group string, at Endpoint) {
	if t.leaders == nil {
		t.leaders = map[string]Endpoint{}
	}
	t.leaders[group] = at
}

// startForwarding records that the client can't reach the leader that nodes name.
func (t *Routes) startForwarding(group string, now time.Duration) {
	if t.forwardUntil == nil {
		t.forwardUntil = map[string]time.Duration{}
	}
	t.forwardUntil[group] = now + forwardFor
}

// StopForwarding makes all calls try their leaders again.
func (t *Routes) StopForwarding() { clear(t.forwardUntil) }

// noteUnaddressed records that a group's leader has no usable address, and returns since when that is so.
func (t *Routes) noteUnaddressed(group string, now time.Duration) time.Duration {
	if t.unaddressed == nil {
		t.unaddressed = map[string]time.Duration{}
	}
	if _, known := t.unaddressed[group]; !known {
		t.unaddressed[group] = now
	}
	return t.unaddressed[group]
}

// avoid makes the next attempt of such a request go elsewhere.
func (t *Routes) avoid(r *Request, at Endpoint, now time.Duration) {
	if r.PreferNearest {
		if nearest := t.pass(t.nearest, at); nearest != t.nearest {
			t.nearest = nearest
			t.left = now
		}
		return
	}
	if leader, known := t.leaders[r.Group]; known && leader == at {
		delete(t.leaders, r.Group)
	}
	t.turn = t.pass(t.turn, at)
}

// pass returns the turn that follows an endpoint if it is that endpoint's turn, and otherwise turn.
func (t *Routes) pass(turn int, at Endpoint) int {
	if Endpoint(turn%t.count) != at && t.next(turn, nil) != at {
		return turn
	}
	skipped := (int(at) - turn%t.count + t.count) % t.count
	return turn + skipped + 1
}

// redirect follows a response that names the leader. It reports whether there is a different
// endpoint to try.
func (t *Routes) redirect(r *Request, from, to Endpoint, now time.Duration) bool {
	t.avoid(r, from, now)
	if to == NoEndpoint || to == from {
		return false
	}
	t.setLeader(r.Group, to)
	return true
}

// Forget frees what is known about a group.
func (t *Routes) Forget(group string) {
	delete(t.leaders, group)
	delete(t.forwardUntil, group)
	delete(t.unaddressed, group)
}
