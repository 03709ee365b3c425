package space_test

import (
	"cmp"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/disk"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/harness/hosttest"
	"github.com/ledgerkv/ledgerkv/internal/node/controller"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/raft"
)

// noDirSync is checked as /proc is, which can't sync directories.
type noDirSync struct{ fs.FS }

func (noDirSync) MissingDirSync(string) error {
	return cmp.Or(fs.OS.SyncDir("/proc"), fs.MissingDirSync(fs.OS, "/proc"))
}

func TestNewDataNeedsNoDirectorySync(t *testing.T) {
	t.Parallel()
	for name, create := range map[string]func(fs.FS) error{
		"node": func(fsys fs.FS) error {
			n, err := node.Open(node.Options{FS: fsys, Dir: "d", Logger: hosttest.Quiet})
			if err != nil {
				return err
			}
			return n.Close()
		},
		"restore": func(fsys fs.FS) error {
			log := node.ReplicaData{Group: node.HeldGroup{ID: 1, Name: "log", SegmentSize: 64 << 10}}
			opts := node.RestoreOptions{FS: fsys, Dir: "d", Replicas: []node.ReplicaData{log}}
			_, err := node.Restore(t.Context(), opts)
			return err
		},
		"ledger": func(fsys fs.FS) error {
			id := ledger.Identity{Group: 1, Incarnation: 1, Node: "n1"}
			return ledger.Create(ledger.Options{FS: fsys, Dir: "d", Identity: id}, raft.Configuration{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			require.NoError(t, create(noDirSync{disk.New(1)}))
		})
	}
}

func TestExistingDataNeedsNoDirectorySync(t *testing.T) {
	t.Parallel()
	opts := kv.Options{Dir: t.TempDir(), Engine: kv.BTree, Logger: hosttest.Quiet}
	s := hosttest.OpenWith(t, opts)
	hosttest.Put(t, s, "k")
	require.NoError(t, s.Close())
	opts.NodeOptions.FS = noDirSync{fs.OS}
	_, err := controller.Recover(t.Context(), controller.RecoverOptions{Dir: opts.Dir, FS: opts.NodeOptions.FS})
	require.NoError(t, err)
	s = hosttest.OpenWith(t, opts)
	hosttest.Put(t, s, "k")
}

func TestStatusWarnsOfAMissingDirectorySync(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			opts.Node.FS = noDirSync{opts.Node.FS}
		}})
		hosttest.Put(t, c.Store(0), "k")
		require.Contains(t, hosttest.StatusWarnings(t, c), "(proc) can't sync directories")
		require.NoError(t, c.Host(0).Healthy())
	})
}
