package controller

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
)

func TestARecoveryRefusesAFoundersInterruptedRestore(t *testing.T) {
	d := disk.New(1)
	require.NoError(t, d.MkdirAll("data"))
	id := &datadir.Identity{Node: "n1", Directory: [16]byte{1}, Joined: true, Restoring: true}
	require.NoError(t, id.Save(d, "data"))
	_, err := Recover(t.Context(), RecoverOptions{Dir: "data", FS: d})
	require.ErrorContains(t, err, "the restore into data was interrupted")
}
