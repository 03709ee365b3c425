package producers

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/internal/names"
	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

// The limits on producers. With the longest names, each takes about 1 KiB.
const (
	MaxPerConn  = 1024
	MaxPerGroup = 4096
	MaxTotal    = 1 << 16
	// One host gets three quarters of a group and of the total, so that it cannot lock out the others.
	hostPerGroup, hostTotal = MaxPerGroup / 4 * 3, MaxTotal / 4 * 3
)

// Producer is a client in a producer group.
type Producer struct {
	Group, Client string
	Conn          *remoting.Conn
	// Language and Version identify the client library; see remoting.Command.Sender.
	Language string
	Version  int
	// Seen is the time of the last heartbeat.
	Seen time.Time

	host string
}

// Registry is a set of producers. The zero value is empty, and it is safe for concurrent use.
type Registry struct {
	mu      sync.Mutex
	groups  map[string]*group
	clients map[string]map[string]*Producer // by client ID and group
	conns   map[*remoting.Conn]map[*Producer]struct{}
	hosts   counts
	total   int
}

// counts has the number of producers of each host.
type counts map[string]int

func (c counts) add(host string, n int) {
	if c[host] += n; c[host] == 0 {
		delete(c, host)
	}
}

type group struct {
	members []*Producer
	hosts   counts
	// turn is the index of the member that Pick returned last.
	turn int
}

// Join adds or renews a producer. It fails if a name is invalid or a limit is reached.
func (r *Registry) Join(p Producer) error {
	if err := cmp.Or(names.Group(p.Group), names.Client(p.Client)); err != nil {
		return err
	}
	p.host = p.Conn.Host()
	return r.join(p)
}

func (r *Registry) join(p Producer) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	before := r.clients[p.Client][p.Group]
	switch g := r.groups[p.Group]; {
	case before != nil && before.Conn == p.Conn:
		*before = p
		return nil
	case len(r.conns[p.Conn]) >= MaxPerConn:
		return fmt.Errorf("a connection has at most %d producers", MaxPerConn)
	case before != nil && before.host == p.host:
		r.remove(before)
	case r.hosts[p.host] >= hostTotal || (g != nil && g.hosts[p.host] >= hostPerGroup):
		return fmt.Errorf("host %s has its share of producers: %d in a group, or %d in all",
			p.host, hostPerGroup, hostTotal)
	case before != nil:
		r.remove(before)
	case g != nil && len(g.members) >= MaxPerGroup:
		return fmt.Errorf("group %s has %d producers, which is the limit", p.Group, MaxPerGroup)
	case r.total >= MaxTotal:
		return fmt.Errorf("%d producers are connected, which is the limit", MaxTotal)
	}
	r.add(&p)
	return nil
}

func (r *Registry) add(p *Producer) {
	if r.groups == nil {
		r.groups, r.clients = map[string]*group{}, map[string]map[string]*Producer{}
		r.conns, r.hosts = map[*remoting.Conn]map[*Producer]struct{}{}, counts{}
	}
	if r.groups[p.Group] == nil {
		r.groups[p.Group] = &group{hosts: counts{}}
	}
	if r.clients[p.Client] == nil {
		r.clients[p.Client] = map[string]*Producer{}
	}
	if r.conns[p.Conn] == nil {
		r.conns[p.Conn] = map[*Producer]struct{}{}
	}
	g := r.groups[p.Group]
	g.members, r.clients[p.Client][p.Group], r.conns[p.Conn][p] = append(g.members, p), p, struct{}{}
	g.hosts.add(p.host, 1)
	r.hosts.add(p.host, 1)
	r.total++
}

func (r *Registry) remove(p *Producer) {
	g := r.groups[p.Group]
	if g.members = slices.DeleteFunc(g.members, func(m *Producer) bool { return m == p }); len(g.members) == 0 {
		delete(r.groups, p.Group)
	}
	delete(r.clients[p.Client], p.Group)
	if len(r.clients[p.Client]) == 0 {
		delete(r.clients, p.Client)
	}
	delete(r.conns[p.Conn], p)
	if len(r.conns[p.Conn]) == 0 {
		delete(r.conns, p.Conn)
	}
	g.hosts.add(p.host, -1)
	r.hosts.add(p.host, -1)
	r.total--
}

// Leave removes a client from a group.
func (r *Registry) Leave(group, client string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := r.clients[client][group]; p != nil {
		r.remove(p)
	}
}

// Disconnected removes the producers of a connection.
func (r *Registry) Disconnected(conn *remoting.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for p := range r.conns[conn] {
		r.remove(p)
	}
}

// Pick returns an open connection of a group, or nil if it has none. Successive calls take turns
// among the members, so that a repeated request reaches another one.
func (r *Registry) Pick(group string) *remoting.Conn {
	r.mu.Lock()
	defer r.mu.Unlock()
	g := r.groups[group]
	if g == nil {
		return nil
	}
	for range g.members {
		g.turn = (g.turn + 1) % len(g.members)
		if conn := g.members[g.turn].Conn; isOpen(conn) {
			return conn
		}
	}
	return nil
}

// Client returns the open connection on which a client sent its last heartbeat, or nil.
func (r *Registry) Client(id string) *remoting.Conn {
	r.mu.Lock()
	defer r.mu.Unlock()
	var newest Producer
	for _, p := range r.clients[id] {
		if isOpen(p.Conn) && (newest.Conn == nil || p.Seen.After(newest.Seen)) {
			newest = *p
		}
	}
	return newest.Conn
}

// Groups returns the sorted names of the groups that have producers.
func (r *Registry) Groups() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(maps.Keys(r.groups))
}

// Members returns the producers of a group in the order in which they joined.
func (r *Registry) Members(group string) (all []Producer) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if g := r.groups[group]; g != nil {
		for _, p := range g.members {
			all = append(all, *p)
		}
	}
	return all
}

func isOpen(conn *remoting.Conn) bool {
	select {
	case <-conn.Done():
		return false
	default:
		return true
	}
}
