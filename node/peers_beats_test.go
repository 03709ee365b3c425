package node

import (
	"encoding/binary"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/codec"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// beatWire keeps the last frame that was sent.
type beatWire struct {
	silentTransport
	last transport.Frame
}

func (w *beatWire) Send(_ NodeID, _ transport.Class, frames []transport.Frame) error {
	w.last = frames[len(frames)-1]
	return nil
}

func TestAHeartbeatIsTaggedUnlessThePeerRunsThePreviousRelease(t *testing.T) {
	mark := runMark{directory: UUID{2}, run: 5}.encode()
	clock := binary.LittleEndian.AppendUint64(nil, 77)
	report := codec.Encode((&reach{misses: []NodeID{"n3"}}).code)
	for _, protocol := range []uint32{ProtocolVersion, taggedBeatProtocol} {
		t.Run(fmt.Sprint("protocol ", protocol), func(t *testing.T) {
			h := newHandNode(t, 3, handLog())
			h.settle()
			w := &beatWire{}
			h.transport = w
			hello := handHello("n2", 2)
			hello.Class = transport.Control
			hello.Protocol.Max = protocol
			require.NoError(t, receiver{h.Node}.Admit(hello, true))
			peer := h.peers.find("n2")
			for tag, c := range map[beatTag]struct{ news, untagged []byte }{
				beatEmpty: {},
				beatMark:  {mark[:], mark[:]},
				beatClock: {clock, clock},
				beatSpace: {[]byte{2}, []byte{2}},
				beatReach: {report, append(make([]byte, 40), report...)},
			} {
				want := transport.Frame{Kind: 10, Head: append([]byte{byte(tag)}, c.news...)}
				if protocol == ProtocolVersion {
					want = transport.Frame{Kind: 3, Head: c.untagged}
				}
				peer.control.sendBeat(tag, c.news)
				require.Equal(t, want, w.last)
				receiver{h.Node}.Receive("n2", transport.Control, w.last.Kind, w.last.Head, nil)
			}
			require.Equal(t, mark, h.runs.markOf("n2"))
			require.EqualValues(t, 77, peer.control.clock.received.Load().wall)
			require.Equal(t, catalog.OutOfSpace, h.peers.spaceOf("n2"))
			require.Equal(t, []NodeID{"n3"}, h.reachOf(peer).misses)
		})
	}
}

func TestAHeartbeatWithAnUnknownTagOrAWrongSizeIsIgnored(t *testing.T) {
	h := newHandNode(t, 3, handLog())
	h.settle()
	for _, head := range [][]byte{
		nil, {200}, {200, 2}, {200, 1, 1, 1, 1, 1, 1, 1, 1},
		{byte(beatMark), 2}, {byte(beatClock), 2}, {byte(beatSpace), 2, 2}, {byte(beatReach), 2},
	} {
		receiver{h.Node}.Receive("n2", transport.Control, kindTaggedBeat, head, nil)
	}
	link := h.peers.find("n2").control
	require.Zero(t, h.runs.markOf("n2"))
	require.Nil(t, link.clock.received.Load())
	require.Nil(t, link.space.received.Load())
	require.Nil(t, link.reach.received.Load())
}
