package clusters

import (
	"context"
	"encoding/binary"
	"slices"

	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/node"
)

// largeBody is the size of a write to a state machine. It makes new replicas need a snapshot soon.
const largeBody = 15 << 10

// entry is a write in a log. Each write has another value.
type entry struct {
	Index node.Index
	Value uint64
}

// write is a write whose outcome is unknown.
type write struct {
	host    *host
	node    *instance.Node
	replica *replica.Group
	pending *request.Pending
	value   uint64
	// follows is the group's highest acknowledged index when the write began. late: the group was dropped by then.
	follows node.Index
	late    bool
	// request is nil unless the write is a client's.
	request *clientRequest
}

// maybeWrite sometimes writes to a replica that takes itself for the leader.
func (h *host) maybeWrite(r *replica.Group) {
	w, g := h.world, h.cluster.group(r.ID())
	eager := g.takesLargeWrites() || g.last == 0 || g.dropping || h.rolledBack
	if w.writesPaused || !r.Role().Ready || (!eager && !w.oneIn(8)) {
		return
	}
	_ = h.write(r, replica.AppendOptions{Async: true}, nil) // The next one may succeed.
}

func (g *group) takesLargeWrites() bool { return g.Machine && len(g.acknowledged) < 8 }

// write begins a write. The request may be nil.
func (h *host) write(r *replica.Group, o replica.AppendOptions, x *clientRequest) error {
	w, g := h.world, h.cluster.group(r.ID())
	w.lastWrite++
	body := binary.LittleEndian.AppendUint64(nil, w.lastWrite)
	if g.takesLargeWrites() {
		body = append(body, make([]byte, largeBody)...)
	}
	receipt, err := r.Append(context.Background(), o, body)
	if err == nil && !h.stray {
		w.writes = append(w.writes, write{h, h.node, r, receipt.Pending, w.lastWrite, g.last, g.dropped, x})
	}
	return err
}

// poll checks the outcome of a write, and reports whether the write has ended.
func (x write) poll() bool {
	out, known, err := x.pending.Poll()
	if known && x.request != nil {
		x.request.pending = false
		x.request.err = err
	}
	if !known || err != nil {
		return known || x.host.node != x.node
	}
	c := x.host.cluster
	g := c.group(x.replica.ID())
	if x.late {
		violate("%v acknowledges a write to group %q after its drop has completed", x.host, g.Name)
	}
	if out.Index <= x.follows {
		violate("lost write: %v acknowledges entry %d of group %q after entry %d", x.host, out.Index, g.Name, x.follows)
	}
	if g.last == 0 {
		want := len(c.established())
		if g.replicas > 0 {
			want = min(want, g.replicas)
		}
		if voters := x.replica.Members().Configuration.Voters(); len(voters) < want {
			violate("too few voters: group %q acknowledges its first write with %q, expected %d", g.Name, voters, want)
		}
	}
	g.acknowledged = append(g.acknowledged, entry{out.Index, x.value})
	g.last = max(g.last, out.Index)
	return true
}

// checkWrites requires all acknowledged writes that a replica has applied.
func (h *host) checkWrites(g *group) {
	r := h.replica(g)
	for _, e := range g.acknowledged {
		if e.Index <= r.Applied() && !holds(r, e) && !h.disk.Crashed() {
			violate("lost write: %v lacks the acknowledged entry %d of group %q", h, e.Index, g.Name)
		}
	}
}

func holds(r *replica.Group, e entry) bool {
	if m, ok := r.Machine().(*machine); ok {
		return slices.Contains(m.entries, e)
	}
	record, err := r.Record(e.Index)
	return err == nil && len(record.Body) == 8 && binary.LittleEndian.Uint64(record.Body) == e.Value
}
