package admission

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/node/model"
)

func TestTheNodeFileKeepsEveryField(t *testing.T) {
	d := disk.New(1)
	require.NoError(t, d.MkdirAll("data"))
	// The fields have no keys, so that a new one must be added here.
	written := &Identity{
		config.ClusterID("c"), "n1", model.UUID{1}, true, true, true, true,
		[]Pin{{"n2", model.UUID{2}}}, []model.HeldGroup{{ID: 1, Name: "kv", Machine: true, SegmentSize: 1 << 20}}, 3, 4,
		true, 5, true,
	}
	require.NoError(t, written.Save(d, "data"))
	read, err := ReadIdentity(d, "data")
	require.NoError(t, err)
	require.Equal(t, written, read)
}

// TestUnsyncedNodeFileIsSettled: the sync of the node file's name fails, the process ends, and its
// successor reads the file. The pin that it sees must survive a power cut.
func TestUnsyncedNodeFileIsSettled(t *testing.T) {
	d := disk.New(1)
	require.NoError(t, d.MkdirAll("data"))
	fresh := func() model.UUID { return model.UUID{1} }
	id, err := LoadIdentity(d, "data", config.ClusterID("c"), "n1", false, fresh)
	require.NoError(t, err)
	require.NoError(t, id.Save(d, "data"))
	d.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpSyncDir}, Count: 1})
	require.ErrorIs(t, id.withPin("n2", model.UUID{2}).Save(d, "data"), disk.ErrIO)

	d = d.KillProcess()
	id, err = LoadIdentity(d, "data", config.ClusterID("c"), "n1", false, fresh)
	require.NoError(t, err)
	seen, pinned := id.pinned("n2")
	require.True(t, pinned)

	id, err = LoadIdentity(d.Crash(disk.Cut{Keep: disk.Nothing}), "data", config.ClusterID("c"), "n1", false, fresh)
	require.NoError(t, err)
	again, pinned := id.pinned("n2")
	require.True(t, pinned, "the pin that the process acted upon is gone")
	require.Equal(t, seen, again)
}
