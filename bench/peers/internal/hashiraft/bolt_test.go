package hashiraft

import (
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/bench/peers/internal/table"
	"github.com/ledgerkv/ledgerkv/internal/bench/load"
)

func TestBoltRestoresTheStateAtItsSnapshot(t *testing.T) {
	m, err := openBolt(filepath.Join(t.TempDir(), "state"))
	require.NoError(t, err)
	defer func() { require.NoError(t, m.close()) }()
	put := func(key, value string) *raft.Log { return &raft.Log{Data: table.Put([]byte(key), []byte(value))} }
	get := func(key string) string {
		op := load.Op{Key: []byte(key)}
		_, err := m.get(&op)
		require.NoError(t, err)
		return string(op.Buffer)
	}
	batch := []*raft.Log{put("a", "1"), {Type: raft.LogConfiguration, Data: []byte{9}}, put("b", "2")}
	require.Equal(t, make([]any, 3), m.ApplyBatch(batch))
	snapshot, err := m.Snapshot()
	require.NoError(t, err)
	m.ApplyBatch([]*raft.Log{put("a", "later"), put("c", "later")})
	require.Equal(t, "later", get("a"))

	store := raft.NewInmemSnapshotStore()
	sink, err := store.Create(raft.SnapshotVersionMax, 1, 1, raft.Configuration{}, 0, nil)
	require.NoError(t, err)
	require.NoError(t, snapshot.Persist(sink))
	snapshot.Release()
	_, saved, err := store.Open(sink.ID())
	require.NoError(t, err)
	require.NoError(t, m.Restore(saved))
	require.Equal(t, []string{"1", "2", ""}, []string{get("a"), get("b"), get("c")})
}
