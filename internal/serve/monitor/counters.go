package monitor

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/model"
)

// Counters records what happens on a node. The zero value is ready. All methods are safe for
// concurrent use, and none blocks.
type Counters struct {
	requests
	// groups maps a node.GroupID to its *groupCounters, peers a node.NodeID to its *peerCounters.
	groups, peers sync.Map
}

type groupCounters struct {
	flushes, etcdFlushes           histogram
	batches, roleChanges, failures atomic.Uint64
	snapshots                      [model.SnapshotInstalled + 1]atomic.Uint64
	repairs                        [model.RepairedEngine + 1]atomic.Uint64
	// leaderChanges counts the terms in which the replica has known a leader. ledTerm is the last.
	leaderChanges, ledTerm atomic.Uint64
	// leaderless is nil while the replica knows a leader.
	leaderless atomic.Pointer[leaderLoss]
	// opening is nil until the node begins to open the group.
	opening atomic.Pointer[opening]
}

type peerCounters struct {
	connected, disconnected, dropped atomic.Uint64
	// departed is when the node was first seen not to be a peer, or nil.
	departed atomic.Pointer[time.Time]
}

// Hooks returns hooks for node.Open that count each event and then call the user's hook, if any.
func (c *Counters) Hooks(user node.Hooks) node.Hooks {
	h := user
	h.RoleChanged = then3(user.RoleChanged, func(id node.GroupID, _ string, role node.RoleState) {
		g := c.group(id)
		g.roleChanges.Add(1)
		if role.Leader != "" && g.ledTerm.Swap(uint64(role.Term)) != uint64(role.Term) {
			g.leaderChanges.Add(1)
		}
		g.noteLeader(role)
	})
	h.Failed = then3(user.Failed, func(id node.GroupID, _ string, _ error) { c.group(id).failures.Add(1) })
	h.Flushed = then3(user.Flushed, func(id node.GroupID, batches int, d time.Duration) {
		g := c.group(id)
		g.flushes.observe(bounds[:], d)
		g.etcdFlushes.observe(fsyncBounds, d)
		g.batches.Add(uint64(batches))
	})
	h.Image = then3(user.Image, func(id node.GroupID, event model.SnapshotEvent, _ node.Index) {
		c.group(id).snapshots[event].Add(1)
	})
	h.Repaired = then3(user.Repaired, func(id node.GroupID, _ string, kind model.RepairKind) {
		c.group(id).repairs[kind].Add(1)
	})
	h.Opening = then3(user.Opening, func(id node.GroupID, _ string, o model.Opening) { c.group(id).opens(o) })
	h.Refused = then2(user.Refused, func(node.NodeID, string) { c.Refused(Peer) })
	h.Dropped = then2(user.Dropped, func(id node.NodeID, n int) { c.peer(id).dropped.Add(uint64(n)) })
	h.Disconnected = then2(user.Disconnected, func(id node.NodeID, _ error) { c.peer(id).disconnected.Add(1) })
	h.Connected = func(id node.NodeID) {
		c.peer(id).connected.Add(1)
		if user.Connected != nil {
			user.Connected(id)
		}
	}
	return h
}

// then2 and then3 return a hook that calls count and then user, which may be nil.
func then2[A, B any](user, count func(A, B)) func(A, B) {
	if user == nil {
		return count
	}
	return func(a A, b B) { count(a, b); user(a, b) }
}

func then3[A, B, C any](user, count func(A, B, C)) func(A, B, C) {
	if user == nil {
		return count
	}
	return func(a A, b B, c C) { count(a, b, c); user(a, b, c) }
}

func (c *Counters) group(id node.GroupID) *groupCounters { return entry[groupCounters](&c.groups, id) }

// peer returns the counters of a node by its name, so that they continue when it rejoins.
func (c *Counters) peer(id node.NodeID) *peerCounters {
	return entry[peerCounters](&c.peers, id.Name())
}

// keepDeparted lets a scrape see the last values of a node that is no longer a peer.
const keepDeparted = time.Minute

// forgetDepartedPeers drops the counters of the nodes that are no longer peers, since nodes may come and go
// without end.
func (m *Monitor) forgetDepartedPeers() {
	n := m.node.Load()
	if n == nil {
		return
	}
	peers := n.Peers()
	for name, counters := range m.peers.Range {
		departed := &counters.(*peerCounters).departed
		switch since := departed.Load(); {
		case slices.ContainsFunc(peers, func(p node.PeerState) bool { return p.ID.Name() == name }):
			departed.Store(nil)
		case since == nil:
			departed.Store(new(time.Now()))
		case time.Since(*since) >= keepDeparted:
			m.peers.Delete(name)
		}
	}
}

// entry returns the value for a key, which it creates if necessary.
func entry[T any](m *sync.Map, key any) *T {
	v, ok := m.Load(key)
	if !ok {
		v, _ = m.LoadOrStore(key, new(T))
	}
	return v.(*T)
}

// opening is the progress of opening a group.
type opening struct {
	model.Opening
	began time.Time
}

func (g *groupCounters) opens(o model.Opening) {
	began := time.Now()
	if was := g.opening.Load(); was != nil && o.Step != "" {
		began = was.began
	}
	g.opening.Store(&opening{o, began})
}

// String continues the text "group NAME ".
func (o *opening) String() string {
	if o == nil {
		return "waits to be opened"
	}
	text := fmt.Sprintf("is being opened, for %v so far", time.Since(o.began).Round(time.Second))
	if o.Step != "" {
		text += ": " + o.Step
	}
	if o.Total > 0 {
		text += fmt.Sprintf(", %d of %d MiB", o.Done>>20, (o.Total+1<<20-1)>>20)
	}
	return text
}

// bounds are the default upper bounds of a histogram's buckets.
var bounds = [...]time.Duration{
	50 * time.Microsecond, 100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond,
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond, 10 * time.Millisecond, 25 * time.Millisecond,
	50 * time.Millisecond, 100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond,
	time.Second, 2500 * time.Millisecond, 5 * time.Second,
}

// histogram counts durations. Its buckets are not cumulative.
type histogram struct {
	buckets [len(bounds) + 1]atomic.Uint64
	// The sum is that of both. The waits of a large backlog would overflow nanos alone.
	seconds, nanos atomic.Uint64
}

// observe counts d. bounds are the same in every call, and at most as many as the default ones.
func (h *histogram) observe(bounds []time.Duration, d time.Duration) { h.observeMany(bounds, d, 1) }

// observeMany counts d n times.
func (h *histogram) observeMany(bounds []time.Duration, d time.Duration, n uint64) {
	i := 0
	for i < len(bounds) && d > bounds[i] {
		i++
	}
	h.buckets[i].Add(n)
	if d > time.Minute {
		h.seconds.Add(uint64(d/time.Second) * n)
		d %= time.Second
	}
	h.nanos.Add(uint64(max(d, 0)) * n)
}

// merge adds the counts of a histogram with the same bounds.
func (h *histogram) merge(from *histogram) {
	for i := range h.buckets {
		h.buckets[i].Add(from.buckets[i].Load())
	}
	h.seconds.Add(from.seconds.Load())
	h.nanos.Add(from.nanos.Load())
}
