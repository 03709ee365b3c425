package replica

import (
	"fmt"
	"testing"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/internal/node/request"
	"github.com/ledgerkv/ledgerkv/internal/node/syncer"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/stretchr/testify/require"
)

// idleClient owns a log of the syncer, and ignores what it is told.
type idleClient struct{}

func (idleClient) Failed() bool        { return false }
func (idleClient) Fail(error)          {}
func (idleClient) Flushed()            {}
func (idleClient) Send([]raft.Message) {}
func (idleClient) Blocked(bool)        {}
func (idleClient) TurnEnded()          {}

// otherLog returns the syncer's log of a group that has no replica. It takes jobs and empty batches.
func (h *handNode) otherLog() *syncer.Log { return h.syncer.NewLog(99, nil, idleClient{}) }

// fillQueue submits empty batches until a log's queue is full, and returns how many that took.
func fillQueue(l *syncer.Log) (room int) {
	for ; !l.Full(); room++ {
		l.Submit(syncer.Batch{})
	}
	return room
}

// twoGroups returns a single node that leads two groups, whose files are journaled.
func twoGroups(t *testing.T) (*handNode, []*Group) {
	h := newHandNode(t, 1, nodetest.Log())
	other, err := h.OpenGroup(config.GroupOptions{ID: 2, Name: "other", SegmentSize: 1 << 16})
	require.NoError(t, err)
	h.lead()
	for !other.Role().Ready {
		h.tick()
		h.settle()
	}
	groups := []*Group{{h.r}, other}
	for i := range 4 {
		submitAll(t, groups, fmt.Sprint(i))
		h.settle()
	}
	return h, groups
}

// submitAll proposes the same to groups, before any loop turns.
func submitAll(t *testing.T, groups []*Group, body string) (all []*request.Pending) {
	for _, g := range groups {
		p, err := startAppend(g, AppendOptions{}, []byte(body))
		require.NoError(t, err)
		all = append(all, p)
	}
	return all
}

// TestGroupsAreFlushedTogether: entries of two groups cost one flush of the journal, and none of
// their files.
func TestGroupsAreFlushedTogether(t *testing.T) {
	t.Parallel()
	h, groups := twoGroups(t)
	var flushed []string
	h.disk.Before = func(op disk.Op) error {
		if op.Kind == disk.OpDatasync {
			flushed = append(flushed, op.Path)
		}
		return nil
	}
	all := submitAll(t, groups, "together")
	h.settle()
	require.Equal(t, []string{"data/JOURNAL"}, flushed)
	for _, p := range all {
		_, known, err := p.Poll()
		require.True(t, known)
		require.NoError(t, err)
	}
}

// TestTheJournalWaitsForSpace: on a device that needs space to write over what is there, groups
// wait and go on when it has returned.
func TestTheJournalWaitsForSpace(t *testing.T) {
	t.Parallel()
	h, groups := twoGroups(t)
	full := h.disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpWrite}, Path: "JOURNAL", Err: fs.ErrNoSpace})
	all := submitAll(t, groups, "waits")
	for range 40 {
		h.tick()
		h.settle()
	}
	full()
	for range 40 {
		h.tick()
		h.settle()
	}
	for _, p := range all {
		_, known, err := p.Poll()
		require.True(t, known)
		require.NoError(t, err)
	}
}

// TestAFailedJournalStopsItsGroups: what a failed flush of the journal was to make durable may come
// back at the next start, so nothing may be written over it.
func TestAFailedJournalStopsItsGroups(t *testing.T) {
	t.Parallel()
	h, groups := twoGroups(t)
	h.disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpDatasync}, Path: "JOURNAL", Count: 1})
	submitAll(t, groups, "together")
	h.settle()
	for _, g := range groups {
		require.ErrorIs(t, g.Role().Err, disk.ErrIO)
	}
}
