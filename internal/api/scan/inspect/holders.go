package inspect

import (
	"bytes"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/kvop"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/api/scan/lockqueue"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// generationSize is how many leases and places Holders notes before it forgets the older ones.
const generationSize = 1 << 15

// Holders remembers who has granted or renewed a lease through this node, and when the lease took
// its places in the queues of locks. This is not stored with a lock's keys, because programs and
// etcd's clients read those. What a node has forgotten comes back with the next renewal.
//
// The zero value is ready for use. It is safe for concurrent use.
type Holders struct {
	mu sync.Mutex
	// A lease moves to current when it is noted. When current has generationSize leases and places, it
	// replaces previous.
	current, previous map[leaseID]*holder
	size              int
}

type leaseID struct {
	group string
	id    model.LeaseID
}

type holder struct {
	client rpc.Client
	// places are in the order in which they were last noted.
	places []place
}

// place is a session.Place by this node's clock. acquired is zero unless it is held.
type place struct {
	token               uint64
	requested, acquired time.Time
}

// touch returns a lease's entry in the current generation. REQUIRES: mu.
func (h *Holders) touch(id leaseID) *holder {
	if h.current == nil || h.size >= generationSize {
		h.current, h.previous, h.size = map[leaseID]*holder{}, h.current, 0
	}
	x := h.current[id]
	if x == nil {
		if x = h.previous[id]; x == nil {
			x = new(holder)
		}
		h.current[id] = x
		h.size += 1 + len(x.places)
	}
	return x
}

// NoteClient records who has granted or renewed a lease.
func (h *Holders) NoteClient(group string, lease model.LeaseID, client rpc.Client) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.touch(leaseID{group, lease}).client = client
}

// NotePlaces records places of a lease. Beyond session.MaxPlaces it drops those noted longest ago.
func (h *Holders) NotePlaces(group string, lease model.LeaseID, places ...session.Place) {
	h.mu.Lock()
	defer h.mu.Unlock()
	x, now := h.touch(leaseID{group, lease}), time.Now()
	h.size -= len(x.places)
	for _, p := range places[:min(len(places), session.MaxPlaces)] {
		if i := x.find(p.Token); i >= 0 {
			x.places = slices.Delete(x.places, i, i+1)
		} else if len(x.places) == session.MaxPlaces {
			x.places = slices.Delete(x.places, 0, 1)
		}
		noted := place{token: p.Token, requested: now.Add(-p.Requested)}
		if p.Held {
			noted.acquired = now.Add(-p.Acquired)
		}
		x.places = append(x.places, noted)
	}
	h.size += len(x.places)
}

func (x *holder) find(token uint64) int {
	return slices.IndexFunc(x.places, func(p place) bool { return p.token == token })
}

// Joins returns the lease with which a transaction joins the queue of a lock if it succeeds, or 0.
// kv/coord and etcd's clients both put the waiter's key on the condition that it does not exist.
func Joins(txn *model.Txn) model.LeaseID {
	if len(txn.Compares) != 1 || len(txn.Success) == 0 || txn.Success[0].Lease == 0 {
		return 0
	}
	c, put := &txn.Compares[0], &txn.Success[0]
	if c.Target != kvop.TargetCreate || c.Operator != kvop.Equal || c.Number != 0 || !bytes.Equal(c.Key, put.Key) {
		return 0
	}
	if _, ok := lockqueue.Of(&model.Item{Key: put.Key, Lease: put.Lease}); !ok {
		return 0
	}
	return put.Lease
}

// Describe sets the client and the times of a waiter, as far as they are known.
func (h *Holders) Describe(group string, w *rpc.Waiter) {
	h.mu.Lock()
	defer h.mu.Unlock()
	id := leaseID{group, model.LeaseID(w.Lease)}
	x := h.current[id]
	if x == nil {
		if x = h.previous[id]; x == nil {
			return
		}
	}
	w.Client = x.client
	if i := x.find(w.Token); i >= 0 {
		w.Requested, w.Acquired = x.places[i].requested, x.places[i].acquired
	}
}

// EncodePlaces returns places as a renewal carries them.
func EncodePlaces(places []session.Place) (out []rpc.Place) {
	for _, p := range places {
		out = append(out, rpc.Place(p))
	}
	return out
}

// DecodePlaces is the reverse of EncodePlaces.
func DecodePlaces(places []rpc.Place) (out []session.Place) {
	for _, p := range places[:min(len(places), session.MaxPlaces)] {
		out = append(out, session.Place(p))
	}
	return out
}
