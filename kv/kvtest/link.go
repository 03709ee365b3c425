package kvtest

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"syscall"
)

// Link is the simulated network between one client and the nodes of a [Cluster]; see
// [Cluster.Link]. It is safe for concurrent use.
type Link struct {
	network *network

	mu          sync.Mutex
	connections []*connection
	// blocked has a channel for each unreachable node, which Heal closes.
	blocked map[int]chan struct{}
	// dead is set on the link of a node that has crashed.
	dead bool
}

// Link creates a simulated network path from one client to the cluster's nodes. A test can stall or
// break the connections that use this path. To use the link, pass [Link.Dial] as opts.Dial to
// [Cluster.ClientWith]. Safe for concurrent use.
func (c *Cluster) Link() *Link {
	return &Link{network: c.network, blocked: map[int]chan struct{}{}}
}

// Listen opens an additional port on node i, at which a test can serve its own protocol. To
// connect, pass the listener's address to Link.Dial. The port is closed when the node stops or
// crashes.
func (c *Cluster) Listen(i, port int) net.Listener {
	c.t.Helper()
	l, err := c.network.listen(c.member(i).index, port)
	if err != nil {
		c.t.Fatalf("%v", err)
	}
	return l
}

// Dial connects over this link to a node's port, such as the address that [Cluster.Address]
// returns. If [Link.Block] has made the node unreachable, Dial first waits until [Link.Heal] is
// called or ctx is done. It fails if the port is closed.
func (l *Link) Dial(ctx context.Context, address string) (net.Conn, error) {
	for {
		conn, healed, err := l.tryDial(address)
		if healed == nil {
			return conn, err
		}
		select {
		case <-healed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// tryDial connects, or returns a channel that is closed when the node is no longer blocked.
func (l *Link) tryDial(address string) (conn net.Conn, healed <-chan struct{}, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	port := l.network.port(address)
	if port != nil && !l.dead {
		if healed := l.blocked[port.node]; healed != nil {
			return nil, healed, nil
		}
		if c, end := l.network.connect(port); c != nil {
			l.connections = append(slices.DeleteFunc(l.connections, (*connection).isBroken), c)
			return end, nil, nil
		}
	}
	return nil, nil, fmt.Errorf("kvtest: dialing %s: %w", address, syscall.ECONNREFUSED)
}

func (l *Link) setDead(dead bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dead = dead
}

// each calls f for every open connection.
func (l *Link) each(f func(*connection)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.connections {
		f(c)
	}
}

// StallRequests holds back the bytes that this link's open connections send to the nodes.
// [Link.Heal] delivers the held bytes, and [Link.Break] drops them. New connections are not
// affected.
func (l *Link) StallRequests() { l.each(func(c *connection) { c.stall(requests) }) }

// StallAnswers holds back the bytes that the nodes send over this link's open connections.
// [Link.Heal] delivers the held bytes, and [Link.Break] drops them. New connections are not
// affected.
//
// You can use StallAnswers to make a committed write fail with ErrUncertain. Once the client is
// connected, call StallAnswers and start the write. When the write is committed, call Break.
func (l *Link) StallAnswers() { l.each(func(c *connection) { c.stall(answers) }) }

// Block makes node i unreachable over this link until [Link.Heal] is called. Open connections to
// the node stall, and attempts to connect wait.
func (l *Link) Block(i int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.blocked[i] == nil {
		l.blocked[i] = make(chan struct{})
	}
	for _, c := range l.connections {
		if c.node == i {
			c.stall(requests)
			c.stall(answers)
		}
	}
}

// Heal lets traffic flow over this link again: it undoes [Link.StallRequests], [Link.StallAnswers]
// and [Link.Block].
func (l *Link) Heal() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, healed := range l.blocked {
		close(healed)
	}
	clear(l.blocked)
	for _, c := range l.connections {
		c.resume()
	}
}

// Break closes the open connections that were made with this link's [Link.Dial]. Bytes in flight
// are lost.
func (l *Link) Break() { l.each((*connection).close) }
