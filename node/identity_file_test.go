package node

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
)

func TestTheNodeFileKeepsEveryField(t *testing.T) {
	d := disk.New(1)
	require.NoError(t, d.MkdirAll("data"))
	// The fields have no keys, so that a new one must be added here.
	written := &Identity{
		ClusterID("c"), "n1", UUID{1}, true, true, true, true,
		[]Pin{{"n2", UUID{2}}}, []HeldGroup{{1, "kv", true, 1 << 20}}, 3, 4, true, 5, true,
	}
	require.NoError(t, written.save(d, "data"))
	read, err := ReadIdentity(d, "data")
	require.NoError(t, err)
	require.Equal(t, written, read)
}

func TestARecoveryRefusesAFoundersInterruptedRestore(t *testing.T) {
	d := disk.New(1)
	require.NoError(t, d.MkdirAll("data"))
	id := &Identity{Node: "n1", Directory: UUID{1}, Joined: true, restoring: true}
	require.NoError(t, id.save(d, "data"))
	_, err := Recover(t.Context(), RecoverOptions{Dir: "data", FS: d})
	require.ErrorContains(t, err, "the restore into data was interrupted")
}
