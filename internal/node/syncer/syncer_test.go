package syncer

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/fs/journal"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/internal/node/process/processtest"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// client keeps what the syncer tells it.
type client struct {
	failure error
	blocked bool
	// sent has the terms of the messages that have left.
	sent []raft.Term
}

func (c *client) Failed() bool         { return c.failure != nil }
func (c *client) Fail(err error)       { c.failure = err }
func (c *client) Flushed()             {}
func (c *client) Blocked(blocked bool) { c.blocked = blocked }
func (c *client) TurnEnded()           {}

func (c *client) Send(messages []raft.Message) {
	for _, m := range messages {
		c.sent = append(c.sent, m.Term)
	}
}

// fixture is a syncer with one log, without the rest of a node.
type fixture struct {
	*Syncer
	disk    *disk.Disk
	options ledger.Options
	log     *Log
	client  *client
}

func newFixture(t *testing.T) *fixture {
	d := disk.New(1)
	require.NoError(t, d.MkdirAll("data"))
	files, _, err := journal.Open(d, journal.Options{Dir: "data", ID: [16]byte{1}, Seed: 1, Sequential: true})
	require.NoError(t, err)
	t.Cleanup(func() { files.Close() })
	o := ledger.Options{FS: files, Dir: "data/log", SegmentSize: 1 << 16,
		Identity: ledger.Identity{Cluster: [16]byte{1}, Group: 1, Incarnation: 1, Node: "n1", Directory: [16]byte{1}}}
	require.NoError(t, ledger.Create(o, raft.Configuration{Members: []raft.Member{{ID: "n1", Voter: true}}}))
	l, err := ledger.Open(o)
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	s := New(processtest.New(nodetest.Options(1, d, &nodetest.Clock{}, nil)), files)
	c := &client{}
	return &fixture{Syncer: s, disk: d, options: o, log: s.NewLog(1, l, c), client: c}
}

// vote submits a vote in a term, with a message that waits for it.
func (f *fixture) vote(term raft.Term) {
	write, dirty := f.log.ledger.Cut(&raft.HardState{Term: term, Vote: "n2"})
	f.log.Submit(Batch{Seq: uint64(term), Write: write, Dirty: dirty, Messages: []raft.Message{{Term: term}}})
}

func TestAMessageLeavesOnlyOnceItsBatchIsDurable(t *testing.T) {
	f := newFixture(t)
	f.vote(1)
	f.vote(2)
	f.disk.Before = func(disk.Op) error {
		require.Empty(t, f.client.sent)
		require.Zero(t, f.log.DurableSeq())
		return nil
	}
	require.True(t, f.Loop.Ready())
	f.Loop.Turn()
	f.disk.Before = nil
	require.Equal(t, []raft.Term{1, 2}, f.client.sent)
	require.EqualValues(t, 2, f.log.DurableSeq())

	f.options.FS = f.disk.Crash(disk.Cut{Keep: disk.Nothing})
	l, err := ledger.Open(f.options)
	require.NoError(t, err)
	defer l.Close()
	require.EqualValues(t, 2, l.Restart().State.Term)
}

func TestABatchWithoutSpaceWaitsAndKeepsItsMessages(t *testing.T) {
	f := newFixture(t)
	remove := f.disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpWrite}, Err: fs.ErrNoSpace})
	f.vote(1)
	f.Loop.Turn()
	require.Equal(t, &client{blocked: true}, f.client)
	require.Zero(t, f.log.DurableSeq())
	remove()
	f.log.Wake()
	f.Loop.Turn()
	require.Equal(t, &client{sent: []raft.Term{1}}, f.client)
}

func TestAFailedWriteStopsTheClientAndSendsNothing(t *testing.T) {
	f := newFixture(t)
	remove := f.disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpWrite}})
	f.vote(1)
	f.Loop.Turn()
	require.ErrorIs(t, f.client.failure, disk.ErrIO)
	remove()
	f.log.Submit(Batch{Seq: 2, Messages: []raft.Message{{Term: 2}}})
	f.Loop.Turn()
	require.Empty(t, f.client.sent)
	require.Zero(t, f.log.DurableSeq())
}
