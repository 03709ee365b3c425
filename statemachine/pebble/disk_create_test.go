package pebble_test

import (
	"sync/atomic"
	"testing"

	crdb "github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/require"
)

func TestANewStoreBeginsInItsFormat(t *testing.T) {
	t.Parallel()
	var syncs atomic.Int64
	count := errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData {
			syncs.Add(1)
		}
		return nil
	})
	mem := vfs.NewCrashableMem()
	s := openAt(t, errorfs.Wrap(mem, count), 0)
	defer s.Close()
	require.Less(t, syncs.Load(), int64(10), "the upgrades from Pebble's oldest format alone take 16")
	found, err := crdb.Peek(testDir, mem.CrashClone(vfs.CrashCloneCfg{}))
	require.NoError(t, err)
	require.True(t, found.Exists)
	require.Equal(t, crdb.FormatTableFormatV6, found.FormatMajorVersion)
}
