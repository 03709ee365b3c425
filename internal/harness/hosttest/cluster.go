package hosttest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/vfs"
)

// Stop shuts node i down cleanly. Unlike Cluster.Stop, it fails the test on an error.
func Stop(t *testing.T, c *kvtest.Cluster, i int) {
	t.Helper()
	require.NoError(t, c.Host(i).Close())
	c.Stop(i)
}

// StatusWarnings returns the warnings in the status of all nodes.
func StatusWarnings(t *testing.T, c *kvtest.Cluster) (warnings string) {
	nodes, err := c.Client().Status(t.Context())
	require.NoError(t, err)
	for _, n := range nodes {
		warnings += n.Report.Warning
	}
	return warnings
}

// FaultyDisk is what the disks of a kvtest cluster can do besides storing files.
type FaultyDisk interface {
	vfs.FS
	// Used returns the bytes in use.
	Used() uint64
	// SetCapacity limits them.
	SetCapacity(bytes uint64)
	// Durable returns a part of a file, if it would survive a power cut.
	Durable(name string, off, n int64) ([]byte, bool)
	// Flip damages a byte of a file.
	Flip(name string, off int64, mask byte) error
}
