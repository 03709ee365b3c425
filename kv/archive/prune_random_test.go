package archive

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/raft"
)

// retention is a cluster whose groups fail, are trimmed and are dropped between backups and prunes.
type retention struct {
	*fixture
	random *rand.Rand
	// times are those of the backups, and some between them.
	times []time.Time
	// backedUp is the time of each group's last backup.
	backedUp map[string]time.Time
}

func TestPrunesChangeNoRestoreWithinKeep(t *testing.T) {
	withSeeds(t, tier.Pick[uint64](12, 500), func(_ *testing.T, f *fixture, seed uint64) {
		r := &retention{fixture: f, random: rand.New(rand.NewPCG(seed, 0)), backedUp: map[string]time.Time{}}
		f.addGroup("tenant", Store).placement = &Placement{Replicas: 1}
		f.cluster.Existing = []raft.GroupID{1, 2, 3}
		f.write(3)
		f.store.retained = r.random.IntN(4)
		r.backUp()
		for range 4 {
			for range 3 {
				r.change()
				r.backUp()
			}
			r.pruneAndCompare()
		}
	})
}

func (r *retention) change() {
	r.write(r.random.IntN(3))
	r.times = append(r.times, time.Now())
	r.write(r.random.IntN(3))
	time.Sleep(time.Second)
	g := r.groups[r.random.IntN(len(r.groups))]
	switch r.random.IntN(8) {
	case 0, 1:
		g.base = len(g.records) - g.retained
	case 2, 3:
		for _, other := range r.groups {
			other.err = nil
		}
		g.err = ErrNotHeld
	case 4:
		r.groups = r.groups[:2]
		r.cluster.Existing = r.cluster.Existing[:2]
	default:
		g.err = nil
	}
}

func (r *retention) backUp() {
	choices := []BackupOptions{{}, {SnapshotEvery: time.Second}, {SnapshotEvery: time.Second}, {Full: true}}
	result, err := r.Backup(r.t.Context(), r, choices[r.random.IntN(len(choices))])
	require.NoError(r.t, withoutNotHeld(err))
	r.times = append(r.times, result.Time)
	for _, g := range result.Groups {
		r.backedUp[g.Name] = result.Time
	}
}

// restores returns the last entry of each group in a restore to each of r.times, or nil where that is refused.
func (r *retention) restores() []map[string]raft.Index {
	catalog := r.catalog()
	all := make([]map[string]raft.Index, len(r.times))
	for i, at := range r.times {
		s, err := catalog.Find(Target{Time: at})
		if err != nil {
			require.ErrorIs(r.t, err, ErrOutOfRange)
			continue
		}
		readers, err := s.Read(r.t.Context(), Target{Time: at})
		require.NoError(r.t, err)
		all[i] = map[string]raft.Index{}
		for _, reader := range readers {
			all[i][reader.Name] = reader.LogBase.ID.Index
			for record, err := range reader.Records(r.t.Context()) {
				require.NoError(r.t, err)
				all[i][reader.Name] = record.ID.Index
			}
		}
	}
	return all
}

func (r *retention) pruneAndCompare() {
	// The period ends with the last backup of the declared groups.
	end := slices.MinFunc([]time.Time{r.backedUp["kv"], r.backedUp["log"]}, time.Time.Compare)
	keep := max(0, end.Sub(r.times[len(r.times)-1-r.random.IntN(7)]))
	before := r.restores()
	files := len(r.disk.files)
	pruned, err := r.Prune(r.t.Context(), keep)
	require.NoError(r.t, err)
	require.Equal(r.t, files-len(r.disk.files), pruned.Files)
	r.verify()
	for i, after := range r.restores() {
		// An earlier time may be refused, but must not restore another state.
		if age := end.Sub(r.times[i]); age <= keep || after != nil {
			require.Equal(r.t, before[i], after, "age %v, keep %v", age, keep)
		}
	}
}
