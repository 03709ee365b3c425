package links

import (
	"encoding/binary"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/codec"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// beatWire keeps the last frame that was sent.
type beatWire struct {
	nodetest.Transport
	last transport.Frame
}

func (w *beatWire) Send(_ raft.NodeID, _ transport.Class, frames []transport.Frame) error {
	w.last = frames[len(frames)-1]
	return nil
}

// Release 0.12 sends heartbeats without a tag until it has recorded a handshake.
func TestAHeartbeatIsSentWithATagAndAlsoReadWithout(t *testing.T) {
	mark := nodetest.Mark(model.UUID{2}, 5)
	clock := binary.LittleEndian.AppendUint64(nil, 77)
	report := codec.Encode((&reach{misses: []raft.NodeID{"n3"}}).code)
	for _, tagged := range []bool{true, false} {
		t.Run(fmt.Sprint("tagged ", tagged), func(t *testing.T) {
			p := newFixture(t)
			w := &beatWire{}
			p.Transport = w
			peer := p.find("n2")
			for tag, c := range map[beatTag]struct{ news, untagged []byte }{
				beatEmpty: {},
				beatMark:  {mark[:], mark[:]},
				beatClock: {clock, clock},
				beatSpace: {[]byte{2}, []byte{2}},
				beatReach: {report, append(make([]byte, 40), report...)},
			} {
				peer.control.sendBeat(tag, c.news)
				require.Equal(t, transport.Frame{Kind: 10, Head: append([]byte{byte(tag)}, c.news...)}, w.last)
				if tagged {
					p.ReceiveBeat("n2", w.last.Kind, w.last.Head)
				} else {
					p.ReceiveBeat("n2", 3, c.untagged)
				}
			}
			require.Equal(t, mark, p.MarkOf("n2"))
			require.EqualValues(t, 77, peer.control.clock.received.Load().wall)
			require.Equal(t, catalog.OutOfSpace, p.SpaceOf("n2"))
			require.Equal(t, []raft.NodeID{"n3"}, p.reachOf(peer).misses)
		})
	}
}

func TestAHeartbeatWithAnUnknownTagOrAWrongSizeIsIgnored(t *testing.T) {
	p := newFixture(t)
	for _, head := range [][]byte{
		nil, {200}, {200, 2}, {200, 1, 1, 1, 1, 1, 1, 1, 1},
		{byte(beatMark), 2}, {byte(beatClock), 2}, {byte(beatSpace), 2, 2}, {byte(beatReach), 2},
	} {
		p.ReceiveBeat("n2", KindTaggedBeat, head)
	}
	link := p.find("n2").control
	require.Zero(t, p.MarkOf("n2"))
	require.Nil(t, link.clock.received.Load())
	require.Nil(t, link.space.received.Load())
	require.Nil(t, link.reach.received.Load())
}

// TestLinkThatSpokeSendsNoBeat: a peer that has just received a message needs no heartbeat.
func TestLinkThatSpokeSendsNoBeat(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	link := f.find("n2").control
	beats := func(speak bool) (n int) {
		every := int(f.node.Opts.HeartbeatInterval / f.node.Opts.TickInterval)
		for range 4 * every {
			if speak {
				f.SendMessage(f.source, &raft.Message{Type: raft.MsgHeartbeatResp, From: "n1", To: "n2", Term: 1})
				link.loop.Turn()
			}
			f.Tick(f.node.CountTick())
			if link.heartbeatDue.Load() {
				n++
				link.loop.Turn()
			}
		}
		return n
	}
	require.Equal(t, 0, beats(true))
	require.GreaterOrEqual(t, beats(false), 3)
}

func TestASilentPeerIsReportedOnceEachTimeItDies(t *testing.T) {
	f := newFixture(t)
	hearOnly := func(ids ...raft.NodeID) {
		f.pass(2*f.node.Opts.LeaderTimeout, func() {
			for _, id := range ids {
				f.NoteContact(id)
			}
		})
	}
	hearOnly("n2")
	require.Equal(t, []string{"died n3"}, f.events.heard)
	require.True(t, f.Dead("n3"))
	require.False(t, f.Dead("n2"))
	hearOnly("n2", "n3")
	require.False(t, f.Dead("n3"))
	hearOnly("n2")
	require.Equal(t, []string{"died n3", "died n3"}, f.events.heard)
}

func TestASilentPeerDiesAlsoIfNoGroupGoesQuiet(t *testing.T) {
	f := newFixture(t)
	f.node.Opts.QuietAfter = -1
	f.pass(2*f.node.Opts.LeaderTimeout, func() { f.NoteContact("n2") })
	require.True(t, f.Dead("n3"))
	require.False(t, f.Dead("n2"))
}
