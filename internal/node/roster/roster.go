package roster

import (
	"maps"
	"slices"
	"sync"

	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Roster has the nodes that this process has met, each with its directory. Any goroutine may use it.
type Roster struct {
	mu sync.Mutex
	// nodes begins with the pins. It loses only nodes that have departed (see Forget).
	nodes map[raft.NodeID]Node
	// invited are the nodes that are dialed, until a given tick, though no configuration names them.
	invited map[raft.NodeID]invitation
	// unknownCallers are nodes that send messages though no configuration here names them, with the
	// tick of the last message. One may have been removed without knowing it, or lead a group whose
	// latest configuration this node has missed.
	unknownCallers map[raft.NodeID]uint64
	// hints are addresses that queries have shown for members. A handshake has yet to verify them.
	hints map[raft.NodeID]string
	// changed is closed when the next node answers or is refused.
	changed chan struct{}
	// refusals is the last reason for which a connection to or from an id was refused.
	refusals map[raft.NodeID]string
	// lastJoinRefusal is the last reason for which a node was not allowed to join.
	lastJoinRefusal string
	// logged is how many refusals were logged since loggedFrom, which is at most a minute ago.
	logged     int
	loggedFrom raft.Monotonic
}

// Node is what this process has learned about another node.
type Node struct {
	Directory model.UUID
	// Address is the peer address that the node announced; it may be empty.
	Address string
	// Client is the client address in its last hello; it may be empty.
	Client string
	// Pass is the last pass that it has given to this node; see links.Passes.
	Pass string
	// Hosts is the last Hello.Hosts of its process.
	Hosts string
	// Answered is set if our control link to the node is up, or was a moment ago. Format and
	// Protocol are the highest entry format and peer protocol that it announced on that link, and 0
	// without a link. Incoming connections don't count, as the end of one may be noticed only after
	// the next has begun.
	Answered         bool
	Format, Protocol uint32
	// Process is the process ID in that hello, and metAt its tick.
	Process, metAt uint64
	// At is the address that the link connected to; empty if the transport doesn't report it.
	At string
	// Recognised is set if the node has accepted a connection from this process.
	Recognised bool
	// CalledControl and CalledBulk are set if this process has accepted such a connection from the node.
	CalledControl, CalledBulk bool
}

// noteAddresses takes the addresses from a hello. x.Process is still that of the hello before.
func (x *Node) noteAddresses(h transport.Hello) {
	restarted := x.Process != h.Process
	if restarted || h.Hosts != "" { // A welcome has none.
		x.Hosts = h.Hosts
	}
	if h.Unconfirmed && !restarted && x.Answered {
		return // A guess must not replace the addresses from a connection that has led to the node.
	}
	x.Client = h.Client
	if h.Address != "" {
		x.Address = h.Address
	}
}

const (
	// MaxKnownNodes bounds the nodes that a process remembers, maxInvited those that are invited at a
	// time.
	MaxKnownNodes = 4096
	maxInvited    = 64
	// inviteTicks is how long an invited node is dialed if it is not added.
	inviteTicks = 60_000
	// maxRefusalsLogged limits the refusals that are logged per minute, as a caller may use a
	// different name each time.
	maxRefusalsLogged = 100
)

// New returns a Roster that begins with the directories of this node and of its pins.
func New(directories map[raft.NodeID]model.UUID) *Roster {
	r := &Roster{invited: map[raft.NodeID]invitation{}, unknownCallers: map[raft.NodeID]uint64{},
		hints: map[raft.NodeID]string{}, changed: make(chan struct{}), refusals: map[raft.NodeID]string{}}
	r.Reset(directories)
	return r
}

// Reset forgets all refusals, and all nodes but these.
func (r *Roster) Reset(directories map[raft.NodeID]model.UUID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.nodes = map[raft.NodeID]Node{}
	for id, directory := range directories {
		r.nodes[id] = Node{Directory: directory}
	}
	clear(r.refusals)
}

// Directory returns the directory UUID under which a node is known.
func (r *Roster) Directory(id raft.NodeID) (model.UUID, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	x, ok := r.nodes[id]
	return x.Directory, ok
}

// LinkLost marks a node as disconnected. The next process with its id may be an older version, or a
// different node, which is refused. Any goroutine.
func (r *Roster) LinkLost(id raft.NodeID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if x, ok := r.nodes[id]; ok {
		x.Answered = false
		x.Format = 0
		x.Protocol = 0
		x.At = ""
		r.nodes[id] = x
	}
}

// notifyChanged wakes those that wait for a node or a refusal. mu is held.
func (r *Roster) notifyChanged() {
	close(r.changed)
	r.changed = make(chan struct{})
}

// Connected notes that a peer has accepted our connection, and forgets earlier refusals.
func (r *Roster) Connected(id raft.NodeID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.refusals, id)
	if x, ok := r.nodes[id]; ok {
		x.Recognised = true
		r.nodes[id] = x
	}
}

// Accepted notes that this process has accepted a peer's connection.
func (r *Roster) Accepted(id raft.NodeID, c transport.Class) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if x, ok := r.nodes[id]; ok {
		x.CalledControl = x.CalledControl || c == transport.Control
		x.CalledBulk = x.CalledBulk || c == transport.Bulk
		r.nodes[id] = x
	}
}

// Get returns a node's record, or the zero value if it has never connected.
func (r *Roster) Get(id raft.NodeID) Node {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.nodes[id]
}

// Settled returns the directories of the nodes that are not invited, and have had no handshake for some ticks.
func (r *Roster) Settled(now, ticks uint64) map[raft.NodeID]model.UUID {
	r.mu.Lock()
	defer r.mu.Unlock()
	found := map[raft.NodeID]model.UUID{}
	for id, x := range r.nodes {
		if _, invited := r.invited[id]; !invited && (x.Process == 0 || x.metAt+ticks <= now) {
			found[id] = x.Directory
		}
	}
	return found
}

// Forget deletes nodes, and the refusals of all that are neither known nor kept.
func (r *Roster) Forget(gone map[raft.NodeID]model.UUID, keep map[raft.NodeID]bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id := range gone {
		delete(r.nodes, id)
	}
	maps.DeleteFunc(r.refusals, func(id raft.NodeID, _ string) bool {
		_, known := r.nodes[id]
		_, invited := r.invited[id]
		return !known && !invited && !keep[id]
	})
}

// ForgetOthers forgets all nodes but this one, and returns them in order.
func (r *Roster) ForgetOthers(self raft.NodeID) []raft.NodeID {
	r.mu.Lock()
	defer r.mu.Unlock()
	own := r.nodes[self]
	delete(r.nodes, self)
	others := slices.Sorted(maps.Keys(r.nodes))
	r.nodes = map[raft.NodeID]Node{self: own}
	return others
}

// Meet calls check with what is known of a hello's sender, and with whether no further node fits. If check returns nil
// and remember is set, Meet records the sender. It holds the lock throughout.
func (r *Roster) Meet(
	h transport.Hello, tick uint64, remember bool, check func(directory model.UUID, known, full bool) error,
) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	x, known := r.nodes[h.Node]
	if err := check(x.Directory, known, len(r.nodes) >= MaxKnownNodes); err != nil || !remember {
		return err
	}
	x.noteAddresses(h)
	x.Directory = h.Directory
	x.Process = h.Process
	x.metAt = tick
	r.nodes[h.Node] = x
	return nil
}

// LinkUp records that our control link has reached a hello's sender.
func (r *Roster) LinkUp(h transport.Hello) {
	r.mu.Lock()
	defer r.mu.Unlock()
	x := r.nodes[h.Node]
	x.Answered = true
	x.Format = h.Format.Max
	x.Protocol = h.Protocol.Max
	x.At = h.At
	r.nodes[h.Node] = x
	if r.hints[h.Node] != h.At {
		delete(r.hints, h.Node)
	}
	r.notifyChanged()
}

// Watch returns a node's record and last refusal, and a channel that is closed when those may have changed.
func (r *Roster) Watch(id raft.NodeID) (x Node, refusal string, changed <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.nodes[id], r.refusals[id], r.changed
}

// SetPass keeps the pass that a known node has sent.
func (r *Roster) SetPass(id raft.NodeID, pass string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if x, known := r.nodes[id]; known {
		x.Pass = pass
		r.nodes[id] = x
	}
}

// Contains reports whether any known node matches.
func (r *Roster) Contains(match func(raft.NodeID, model.UUID) bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id, x := range r.nodes {
		if match(id, x.Directory) {
			return true
		}
	}
	return false
}
