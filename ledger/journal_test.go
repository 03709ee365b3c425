package ledger

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/fs/journal"
)

// A failed flush can drop a segment's pages while only the node's journal holds them. Reads then
// report the flush and not damage, even before the ledger's own next flush. A restart restores them.
func TestEntriesDroppedByAFailedFlushAreNotReportedAsDamage(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	require.NoError(t, r.l.Close())
	opts := journal.Options{Dir: "node", Sequential: true}
	files, _, err := journal.Open(r.disk, opts)
	require.NoError(t, err)
	files.Gather(true)
	r.opts.FS, r.opts.TailBytes = files, 1
	r.open()
	r.provision()
	other, err := files.Create("node/other")
	require.NoError(t, err)
	for range 4 { // a file is journaled only when it is flushed along with another
		r.append(1, 10, 500)
		r.write(nil)
		_, err = other.WriteAt(make([]byte, sectorSize), 0)
		require.NoError(t, err)
		dirty, err := r.l.BeginFlush([]fs.File{other})
		require.NoError(t, err)
		require.NoError(t, files.Sync(dirty))
		require.NoError(t, r.l.EndFlush())
	}
	tip := r.l.Tip()

	r.disk.Inject(disk.Fault{Ops: []disk.OpKind{disk.OpDatasync}, Path: "*.seg", Count: 1, Evict: true})
	require.Error(t, files.Remove("node/other"), "the checkpoint that precedes it fails")
	require.NoError(t, r.l.Failed())
	require.ErrorAs(t, checkLog(r.l), new(*FailedError))

	require.NoError(t, r.l.Close())
	r.onto(r.disk.KillProcess())
	opts.Exists = true
	r.opts.FS, _, err = journal.Open(r.disk, opts)
	require.NoError(t, err)
	r.open()
	require.Equal(t, tip, r.l.Tip())
	r.check()
}
