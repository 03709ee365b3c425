package instance

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// A node that is recognised by all while its disk is full takes part when that could be recorded;
// no connection has to break first.
func TestAdmissionIsRecordedWhenThereIsSpace(t *testing.T) {
	d := disk.New(1)
	n, err := Open(nodetest.Options(3, d, &nodetest.Clock{}, &nodetest.Transport{}))
	require.NoError(t, err)
	defer n.Close()
	remove := d.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpWrite}, Path: "NODE.tmp", Err: fs.ErrNoSpace})
	for _, peer := range []raft.NodeID{"n2", "n3"} {
		receiver{n}.Connected(peer, transport.Control)
	}
	for range 2 * admissionTicks {
		n.Harness().Tick()
	}
	require.False(t, n.Admitted())
	remove()
	for range admissionTicks {
		n.Harness().Tick()
	}
	require.True(t, n.Admitted())
	id, err := admission.ReadIdentity(d, "data")
	require.NoError(t, err)
	require.True(t, id.Admitted)
}
