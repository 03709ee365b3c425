package main

import (
	"archive/zip"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/backup"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/offline/offlinetest"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
)

// TestRecoverReleasedData recovers the directories that released commits wrote, of which some were killed.
func TestRecoverReleasedData(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"900c330-btree", "c73c0b5-pebble"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			archive, err := zip.OpenReader(filepath.Join("testdata", "released", name+".zip"))
			require.NoError(t, err)
			defer archive.Close()
			base := freeBase(t)
			c := releasedCluster{session: newSession(t, base, 1), dir: t.TempDir()}
			require.NoError(t, os.CopyFS(c.dir, archive))
			n1, n2 := c.moveToPorts("n1", base), c.moveToPorts("n2", base)

			r := run("recover", "--dry-run", n1, n2)
			require.Zero(t, r.status, r.err)
			require.Contains(t, r.out, "kv: continues after entry ")
			require.Contains(t, r.out, "may be lost: later writes, if only the missing voters [n3] have them")
			require.Contains(t, r.out, "dry run: nothing was changed")
			r = run("recover", "-o", "json", n1, n2)
			require.Zero(t, r.status, r.err)
			var report backup.RecoveryJSON
			require.NoError(t, json.Unmarshal([]byte(r.out), &report))
			require.True(t, report.Recovered)
			require.Zero(t, run("ledger", "verify", n1).status)

			start(t, "server", "--dir", n1)
			s := c.session
			if strings.HasPrefix(name, "c73c0b5") {
				s = c.as("root")
				c.checkUsers()
			}
			var want, got struct {
				Items    []map[string]any
				Revision uint64
			}
			require.NoError(t, json.Unmarshal([]byte(c.read("range.json")), &want))
			require.NoError(t, json.Unmarshal([]byte(s.good("range", "--from", "", "-o", "json")), &got))
			require.Equal(t, want.Items, got.Items)
			require.GreaterOrEqual(t, got.Revision, uint64(report.Timeline))
			require.Contains(t, run("recover", n1).err, "is in use; stop its node first")

			start(t, "server", "--dir", n2)
			eventually(t, "the old member is superseded", func() bool {
				id, err := node.ReadIdentity(nil, n2)
				return err == nil && id.SupersededBy == report.Timeline
			})
		})
	}
}

func TestRecoverAsksBeforeItGivesUpData(t *testing.T) {
	t.Parallel()
	dir, _ := storeOnDisk(t, kv.BTree, 0)
	damage(t, filepath.Join(dir, "groups", datadir.ReplicaName(1), "ledger-00000001", "0000000000000001.seg"))
	r := run("recover", dir)
	require.Equal(t, cli.ExitFailed, r.status)
	require.Contains(t, r.out, "  lost: "+dir+": its log had entries up to ")
	require.Contains(t, r.err, "--accept-damage")
	r = run("recover", "--accept-damage", dir)
	require.Zero(t, r.status, r.err)
	require.Contains(t, r.out, "n1 is now a cluster of its own")
	require.Zero(t, run("ledger", "verify", dir).status)
}

func TestRecoverChecksTheNamesOfStateMachines(t *testing.T) {
	t.Parallel()
	dir, _ := storeOnDisk(t, kv.BTree, 0)
	r := run("recover", "--dry-run", "--machine", "kv", dir)
	require.Equal(t, cli.ExitFailed, r.status)
	require.Contains(t, r.err, `group "kv": it is a store, but is named as a group with its own state machine`)
}

func TestRecoverRaisesTheStoreBesideAStateMachine(t *testing.T) {
	t.Parallel()
	opts := kv.Options{Dir: t.TempDir(), Groups: []kv.GroupOptions{kv.MachineGroup(2, "own", offlinetest.Lists{})}}
	write := func() kv.Revision {
		store, err := kv.Open(opts)
		require.NoError(t, err)
		defer store.Close()
		eventually(t, "all groups have a leader", func() bool { return store.Host().Ready() == nil })
		_, err = store.Host().Group("own").Append(inMinute(t), node.AppendOptions{}, []byte("entry"))
		require.NoError(t, err)
		revision, err := store.Put(inMinute(t), []byte("k"), nil)
		require.NoError(t, err)
		return revision
	}
	write()
	require.Contains(t, run("recover", opts.Dir).err, "its data is not that of a store")
	succeed(t, "recover", opts.Dir, "--machine", "own", "--min-revision", "8000000000000000")
	require.Greater(t, write(), kv.Revision(8e15))
}
