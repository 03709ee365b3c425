package transport

import (
	"errors"

	"github.com/ledgerkv/ledgerkv/internal/base/wire"
)

// Reconnector is a Transport that can repeat its handshakes, so that its node can change its ID
// (see greeter). A node needs a new ID to rejoin a cluster with an empty data directory. All
// transports in this package implement Reconnector.
type Reconnector interface {
	// Reconnect closes every connection, including those whose handshake is in progress. Afterward,
	// frames travel only on new connections, whose handshakes use the node's current [Hello]. The
	// transport then dials its peers again. Reconnect does not block.
	Reconnect()
}

var errReconnecting = errors.New("transport: reconnecting to repeat the handshake")

// Reconnect implements Reconnector.
func (t *TCP) Reconnect() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.started || t.closed.Load() {
		return
	}
	for _, in := range t.inbound {
		in.end(errReconnecting)
	}
	for conn := range t.accepted {
		_ = wire.Close(conn)
	}
	for key, l := range *t.links.Load() {
		t.stopping[key] = l
		l.stop(errReconnecting)
	}
	t.links.Store(&map[linkKey]*link{})
	t.dialPeers()
}
