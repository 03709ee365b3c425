package links

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/process/processtest"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

func TestAppendsHaveAConnectionOfTheirOwn(t *testing.T) {
	f := newFixture(t)
	f.send(raft.MsgAppend, raft.MsgHeartbeat)
	require.Equal(t, []raft.MessageType{raft.MsgAppend}, f.wire.sent[transport.Bulk])
	require.Equal(t, []raft.MessageType{raft.MsgHeartbeat}, f.wire.sent[transport.Control])
}

func TestAStoppedReplicaSendsOnlyATransfer(t *testing.T) {
	f := newFixture(t)
	f.events.failed = true
	f.send(raft.MsgHeartbeat, raft.MsgAppend, raft.MsgTransfer)
	require.Equal(t, map[transport.Class][]raft.MessageType{transport.Control: {raft.MsgTransfer}}, f.wire.sent)
}

func TestWhatFindsNoConnectionIsReportedAsLost(t *testing.T) {
	f := newFixture(t)
	f.wire.err = transport.ErrNotConnected
	f.send(raft.MsgAppend)
	f.SendAges(f.source, "n3", []byte{1})
	processtest.Settle(f.node)
	require.Equal(t, []string{"unreachable n2", "ages lost n3"}, f.events.heard)
}
