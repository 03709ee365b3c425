package archive

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/raft"
)

// closingSource is the node n1 after the drop of a group, of which it has an empty replica.
type closingSource struct {
	*fixture
	group Group
	log   *ledger.Ledger
}

func (s closingSource) DroppedGroups() []raft.GroupID { return []raft.GroupID{s.group.ID} }

func (closingSource) ReleaseDropped(raft.GroupID) {}

func (s closingSource) ReadDropped(_ context.Context, read func(Source, *ledger.Ledger)) error {
	read(&fixture{cluster: Cluster{Writer: "n1", AsOf: time.Now()}, groups: []*fakeGroup{{Group: s.group}}}, s.log)
	return nil
}

// dropLog drops the group "log", and takes a backup on a node whose replica of it has a hard state.
func (f *fixture) dropLog(hard raft.HardState) {
	o := ledger.Options{
		FS: disk.New(1), Dir: "log", Identity: ledger.Identity{Group: 2, Incarnation: 1, Node: "n1"}, SegmentSize: 1 << 20,
	}
	require.NoError(f.t, ledger.Create(o, f.log.baseAt(0).Configuration))
	log, err := ledger.Open(o)
	require.NoError(f.t, err)
	w, _ := log.Cut(&hard)
	require.NoError(f.t, log.Write(w))
	_, err = log.Flush()
	require.NoError(f.t, err)
	require.NoError(f.t, log.Close())
	log, err = ledger.Open(o)
	require.NoError(f.t, err)
	defer log.Close()

	f.groups = []*fakeGroup{f.store}
	_, err = f.Backup(f.t.Context(), closingSource{f, f.log.Group, log}, BackupOptions{})
	require.NoError(f.t, err)
}

func TestAReplicaThatMayHaveLostEntriesProvesNoDrop(t *testing.T) {
	for name, c := range map[string]struct {
		hard raft.HardState
		want []string
	}{
		"nothing is lost":           {raft.HardState{Term: 1}, []string{"n1"}},
		"the archive has the floor": {raft.HardState{Term: 1, VoteFloor: raft.EntryID{Index: 5, Term: 1}}, []string{"n1"}},
		"the archive ends below it": {raft.HardState{Term: 1, VoteFloor: raft.EntryID{Index: 6, Term: 1}}, nil},
		"the floor is unknown":      {raft.HardState{Term: 1, VotesLost: true}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(t *testing.T, f *fixture) {
				f.backup(BackupOptions{})
				f.dropLog(c.hard)
				require.Equal(t, c.want, f.catalog().Series[0].Groups[1].ClosedBy)
			})
		})
	}
}
