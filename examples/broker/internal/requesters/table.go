package requesters

import (
	"slices"
	"strings"
	"sync"
)

const (
	// maxClients bounds the client IDs of one connection. A client has one, but an application that
	// forwards requests sends the IDs of others. With accounts, each ID is added in two forms.
	maxClients = 32
	// maxConns bounds the connections of one client ID.
	maxConns = 8
)

// Table maps client IDs to connections of type C. The zero value is empty. It is safe for
// concurrent use.
type Table[C comparable] struct {
	mu sync.Mutex
	// Both have the same pairs, the oldest first.
	conns   map[string][]C
	clients map[C][]string
}

// Add notes that a request of a client came on a connection. At a limit it replaces the oldest entry.
func (t *Table[C]) Add(client string, conn C) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if slices.Contains(t.conns[client], conn) {
		return
	}
	if t.conns == nil {
		t.conns, t.clients = map[string][]C{}, map[C][]string{}
	}
	if clients := t.clients[conn]; len(clients) == maxClients {
		t.remove(clients[0], conn)
	}
	if conns := t.conns[client]; len(conns) == maxConns {
		t.remove(client, conns[0])
	}
	client = strings.Clone(client) // it is part of a larger request
	t.conns[client], t.clients[conn] = append(t.conns[client], conn), append(t.clients[conn], client)
}

// Conns returns the connections on which requests of a client came. The caller owns the slice.
func (t *Table[C]) Conns(client string) []C {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.conns[client])
}

// Disconnected forgets a connection.
func (t *Table[C]) Disconnected(conn C) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, client := range slices.Clone(t.clients[conn]) {
		t.remove(client, conn)
	}
}

func (t *Table[C]) remove(client string, conn C) {
	removeFrom(t.conns, client, conn)
	removeFrom(t.clients, conn, client)
}

func removeFrom[K, V comparable](lists map[K][]V, key K, value V) {
	lists[key] = slices.DeleteFunc(lists[key], func(v V) bool { return v == value })
	if len(lists[key]) == 0 {
		delete(lists, key)
	}
}
