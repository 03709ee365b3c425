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
const forwardFor = 2 * time.Minute

// Routes is a client's routing state. The zero value has no endpoints.
type Routes struct {
	// count is how many endpoints there are.
	count int
	// turn selects the endpoint to try if no leader is known.
	turn int
	// nearest selects the endpoint that serves PreferNearest requests. left is when it last changed.
	nearest int
	left    time.Duration
	// leaders holds the endpoint of each group's leader, as far as is known.
	leaders map[string]Endpoint
	// forwardUntil has, for each group, the time until which its leader counts as unreachable.
	forwardUntil map[string]time.Duration
}

// Add adds an endpoint and returns its number.
func (t *Routes) Add() Endpoint {
	t.count++
	return Endpoint(t.count - 1)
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
		turn = t.nearest
	} else if at, known := t.leaders[r.Group]; known && !slices.Contains(without, at) {
		return at
	}
	for i := range t.count {
		if at := Endpoint((turn + i) % t.count); !slices.Contains(without, at) {
			return at
		}
	}
	return NoEndpoint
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

// avoid makes the next attempt of such a request go elsewhere.
func (t *Routes) avoid(r *Request, at Endpoint, now time.Duration) {
	if r.PreferNearest {
		if Endpoint(t.nearest%t.count) == at {
			t.nearest, t.left = t.nearest+1, now
		}
		return
	}
	if leader, known := t.leaders[r.Group]; known && leader == at {
		delete(t.leaders, r.Group)
	}
	if Endpoint(t.turn%t.count) == at {
		t.turn++
	}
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
