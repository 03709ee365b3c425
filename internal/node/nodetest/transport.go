package nodetest

import (
	"encoding/binary"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/cluster/codec"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// Transport takes what is sent and brings nothing. A test plays the peers by calling Handler. The methods that are
// not declared here panic.
type Transport struct {
	transport.Transport
	// Handler is that of the node which has started the transport.
	Handler transport.Handler
	// RoundTrips are those that the transport has measured.
	RoundTrips map[raft.NodeID]time.Duration
}

// RoundTrip returns the round trip to a peer, or 0 if it is unknown.
func (t *Transport) RoundTrip(peer raft.NodeID) time.Duration { return t.RoundTrips[peer] }

// Start records the handler.
func (t *Transport) Start(_ transport.Hello, h transport.Handler) error {
	t.Handler = h
	return nil
}

// SetPeers does nothing.
func (*Transport) SetPeers(map[raft.NodeID][]string) {}

// Addr returns no address.
func (*Transport) Addr() string { return "" }

// Send drops the frames.
func (*Transport) Send(raft.NodeID, transport.Class, []transport.Frame) error { return nil }

// Close does nothing.
func (*Transport) Close() error { return nil }

// Hello returns the hello of a peer that has no cluster ID yet.
func Hello(id raft.NodeID, directory byte) transport.Hello {
	return transport.Hello{
		Node: id, Directory: [16]byte{directory}, Identity: string(codec.Encode(new(identity.Greeting).Code)),
		Protocol: transport.Range{Min: config.ProtocolVersion, Max: config.HighestProtocol},
		Format:   transport.Range{Min: ledger.FormatInitial, Max: config.HighestFormat},
	}
}

// AdmitPeers has the other initial members connect, with the directories 2, 3 and so on.
func (t *Transport) AdmitPeers(opts config.Options) error {
	for i, p := range opts.Peers[1:] {
		hello := Hello(p.ID, byte(i+2))
		hello.Newcomer = !opts.Join
		if err := t.Handler.Admit(hello, false); err != nil {
			return err
		}
	}
	return nil
}

// Link completes the handshake of the node's control link to a peer.
func (t *Transport) Link(hello transport.Hello) error {
	hello.Class = transport.Control
	return t.Handler.Admit(hello, true)
}

// Mark returns the mark of the beginning of a directory's run, as peers exchange it.
func Mark(directory [16]byte, run uint64) (m transport.Mark) {
	copy(m[:], directory[:])
	binary.LittleEndian.PutUint64(m[len(directory):], run)
	return m
}
