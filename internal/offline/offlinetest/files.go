package offlinetest

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
)

// Files returns the contents of the files below a directory, by their relative paths.
func Files(t *testing.T, d *disk.Disk, dir string) map[string]string {
	names, err := d.List(dir)
	if err != nil {
		content, err := fs.ReadFile(d, dir)
		require.NoError(t, err)
		return map[string]string{"": string(content)}
	}
	files := map[string]string{}
	for _, name := range names {
		for below, content := range Files(t, d, path.Join(dir, name)) {
			files[path.Join(name, below)] = content
		}
	}
	return files
}

// Unchanged checks that run changes no file below a directory.
func Unchanged(t *testing.T, d *disk.Disk, dir string, run func()) {
	t.Helper()
	before := Files(t, d, dir)
	run()
	require.True(t, maps.Equal(before, Files(t, d, dir)), "files in %q were changed", dir)
}

// Copy copies a directory to another disk.
func Copy(t *testing.T, from *disk.Disk, source string, to *disk.Disk, target string) {
	for name, content := range Files(t, from, source) {
		name = path.Join(target, name)
		require.NoError(t, to.MkdirAll(path.Dir(name)))
		require.NoError(t, fs.WriteFileAtomic(to, path.Dir(name), name, []byte(content)))
	}
}

// Chunks is a statemachine.ChunkSource.
type Chunks [][]byte

// Next removes and returns the first chunk.
func (c *Chunks) Next() ([]byte, error) {
	if len(*c) == 0 {
		return nil, io.EOF
	}
	chunk := (*c)[0]
	*c = (*c)[1:]
	return chunk, nil
}

// WholeLogs returns the replicas of the stopped node in "data", without snapshots. Their Records are *Chunks, with
// one record in each chunk.
func WholeLogs(t *testing.T, d *disk.Disk) (replicas []node.ReplicaData) {
	id, err := admission.ReadIdentity(d, "data")
	require.NoError(t, err)
	for _, g := range id.Groups {
		in, err := ledger.Inspect(d, datadir.Replica("data", g.ID))
		require.NoError(t, err)
		var records Chunks
		_, faults, err := in.Walk(func(r ledger.Record) error {
			records = append(records, bytes.Clone(r.Raw))
			return nil
		})
		require.NoError(t, errors.Join(append(faults, err)...))
		replicas = append(replicas, node.ReplicaData{Group: g, Base: in.Base, Records: &records})
	}
	return replicas
}
