package rebuild

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/cluster/identity"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
	"github.com/ledgerkv/ledgerkv/snapshot"
)

var (
	store = datadir.Group{ID: 1, Name: "kv", Machine: true, SegmentSize: 1 << 16}
	noon  = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
)

// oneChunk is a statemachine.ChunkSource.
type oneChunk struct{ data []byte }

func (c *oneChunk) Next() ([]byte, error) {
	data := c.data
	if data == nil {
		return nil, io.EOF
	}
	c.data = nil
	return data, nil
}

// build returns a directory with one replica.
func build(t *testing.T, data *Replica) *Dir {
	id := &datadir.Identity{Cluster: datadir.UUID{1}, Node: "n1", Directory: datadir.UUID{2}}
	d := &Dir{FS: disk.New(1), Path: "data", ID: id}
	_, err := d.Build(t.Context(), datadir.Replica(d.Path, store.ID), data, FirstEngineEpoch)
	require.NoError(t, err)
	return d
}

// cutPower discards what is not durable, and returns the replica's log.
func cutPower(t *testing.T, d *Dir) (in *ledger.Inspection, records []ledger.Record) {
	d.FS = d.FS.(*disk.Disk).Crash(disk.Cut{Keep: disk.Nothing})
	in, err := ledger.Inspect(d.FS, datadir.Replica(d.Path, store.ID))
	require.NoError(t, err)
	_, faults, err := in.Walk(func(r ledger.Record) error {
		r.Raw = bytes.Clone(r.Raw)
		r.Body = bytes.Clone(r.Body)
		records = append(records, r)
		return nil
	})
	require.NoError(t, errors.Join(append(faults, err)...))
	return in, records
}

func TestATimelineBeginsAfterAllTermsAndRefusesAClockThatIsBehind(t *testing.T) {
	s := NewTimeline(noon, false, nil)
	ahead := s.Term + 10
	for _, term := range []raft.Term{ahead, 1} {
		_, err := s.Follow(store, term, noon.Add(maxClockLag).UnixNano())
		require.NoError(t, err)
		require.Equal(t, ahead+1, s.Term)
	}
	tooLate := noon.Add(maxClockLag + 1).UnixNano()
	_, err := s.Follow(store, 1, tooLate)
	require.ErrorContains(t, err, "set the clock")
	s = NewTimeline(noon, true, nil)
	_, err = s.Follow(store, 1, tooLate)
	require.NoError(t, err)
}

func TestOnlyAMachineGetsAFirstCommandAndOnlyInAKnownFormat(t *testing.T) {
	s := NewTimeline(noon, false, func(datadir.Group, time.Time, time.Time) (FirstCommand, error) {
		return FirstCommand{Format: datadir.HighestFormat + 1, Body: []byte("first")}, nil
	})
	first, err := s.Follow(datadir.Group{ID: 2, Name: "log"}, 1, 0)
	require.NoError(t, err)
	require.Zero(t, first)
	_, err = s.Follow(store, 1, 0)
	require.ErrorContains(t, err, "needs entry format")
}

func TestARepeatedBeginningDurablyReplacesTheEarlierOne(t *testing.T) {
	d := build(t, &Replica{Group: store})
	earlier := NewTimeline(noon, false, nil)
	require.NoError(t, d.Begin(store, earlier, Cut{First: FirstCommand{Body: []byte("earlier")}}))

	s := NewTimeline(noon.Add(time.Second), false, nil)
	voters := raft.Configuration{Members: []raft.Member{{ID: "n1", Voter: true}, {ID: "n2", Voter: true}}}
	at := Cut{First: FirstCommand{Format: datadir.HighestFormat, Body: []byte("first")},
		EngineEpoch: 7, Members: voters}
	require.NoError(t, d.Begin(store, s, at))
	require.NoError(t, d.Publish(s.Term, []datadir.Group{store}, new(identity.File), false))

	in, records := cutPower(t, d)
	require.EqualValues(t, 7, in.EngineEpoch)
	require.Equal(t, s.Term, in.State.Term)
	require.Len(t, records, 3)
	// The voters come last, so that only a node with all entries can be elected.
	for i, kind := range []raft.Kind{raft.KindFormat, raft.KindData, raft.KindConfig} {
		require.Equal(t, kind, records[i].Kind)
		require.Equal(t, s.Term, records[i].ID.Term)
	}
	id, err := datadir.ReadIdentity(d.FS, d.Path)
	require.NoError(t, err)
	require.Equal(t, s.Term, id.Timeline)
}

func TestACopyDurablyKeepsItsRecordsAndItsSnapshot(t *testing.T) {
	source := build(t, &Replica{Group: store})
	require.NoError(t, source.Begin(store, NewTimeline(noon, false, nil), Cut{First: FirstCommand{Body: []byte("x")}}))
	_, records := cutPower(t, source)
	first, last := records[0], records[1]
	base := raft.Base{
		ID: first.ID, Position: first.End(), Checksum: first.Checksum, LogTime: first.Time,
		Format: ledger.FormatInitial,
	}
	d := build(t, &Replica{
		Group: store, Base: base, Records: &oneChunk{last.Raw},
		Snapshot: &oneChunk{[]byte("state")}, SnapshotAt: last.ID,
	})

	in, copied := cutPower(t, d)
	require.Equal(t, first.ID, in.Base.ID)
	require.Equal(t, []ledger.Record{last}, copied)
	id := snapshot.Identity{Cluster: d.ID.Cluster, Group: store.ID, Incarnation: datadir.Incarnation}
	snapshots, err := snapshot.View(d.FS, datadir.Snapshots(datadir.Replica(d.Path, store.ID)), id)
	require.NoError(t, err)
	require.Equal(t, last.ID.Index, snapshots.End())
}
