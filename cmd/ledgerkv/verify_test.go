package main

import (
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/backup"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	nodeconfig "github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
)

// heldNode creates the directory of a closed node with two groups, and returns it and the groups'
// directories. The directory's UUID comes from the seed.
func heldNode(t *testing.T, seed uint64) (dir, one, two string) {
	t.Helper()
	dir = t.TempDir()
	n, err := instance.Open(nodeconfig.Options{Dir: dir, Seed: seed, Manual: true})
	require.NoError(t, err)
	for id, name := range map[node.GroupID]string{1: "one", 2: "two"} {
		_, err := n.OpenGroup(bridge.GroupOptions(node.GroupOptions{ID: id, Name: name, SegmentSize: 1 << 16}))
		require.NoError(t, err)
	}
	require.NoError(t, n.Close())
	return dir, filepath.Join(dir, "groups", datadir.ReplicaName(1)),
		filepath.Join(dir, "groups", datadir.ReplicaName(2))
}

// verifyDir runs verify in both forms, which have to agree on whether something is damaged.
func verifyDir(t *testing.T, dir string) (text string, v backup.VerifiedJSON) {
	t.Helper()
	r := run("ledger", "verify", dir)
	j := run("ledger", "verify", dir, "-o", "json")
	require.Equal(t, r.status, j.status)
	require.NoError(t, json.Unmarshal([]byte(j.out), &v), j.err)
	require.Equal(t, r.status == cli.ExitFailed, v.Advice != "")
	return r.out, v
}

func TestVerifyNodeFile(t *testing.T) {
	t.Parallel()
	dir, _, two := heldNode(t, 1)
	text, v := verifyDir(t, dir)
	require.Contains(t, text, "n1: node file good, admitted, 0 peers, 2 groups\n")
	require.Contains(t, text, "n1 one: good, 0 records")
	require.Empty(t, v.Advice)
	require.Len(t, v.Nodes, 1)
	require.Equal(t, []backup.HeldJSON{
		{ID: 1, Name: "one", Machine: false, SegmentSize: 1 << 16},
		{ID: 2, Name: "two", Machine: false, SegmentSize: 1 << 16},
	}, v.Nodes[0].Groups)
	require.Len(t, v.Nodes[0].Directory, 32)

	aside := filepath.Join(t.TempDir(), "two")
	require.NoError(t, os.Rename(two, aside))
	text, v = verifyDir(t, dir)
	require.Contains(t, text, two+": DAMAGED")
	require.Contains(t, text, "is gone, and with it the replica's votes")
	require.Contains(t, text, "If a directory was moved")
	require.Len(t, v.Ledgers, 2)
	require.Empty(t, v.Ledgers[0].Faults)
	require.Equal(t, "two", v.Ledgers[1].Group)
	require.Len(t, v.Ledgers[1].Faults, 1)
	require.Empty(t, v.Nodes[0].Faults)

	_, _, stranger := heldNode(t, 2)
	require.NoError(t, os.Rename(stranger, two))
	text, v = verifyDir(t, dir)
	require.Contains(t, text, two+" belongs to something else: the node file says group 2 \"two\"")
	require.Len(t, v.Nodes[0].Faults, 1)
	require.NoError(t, os.RemoveAll(two))
	require.NoError(t, os.Rename(aside, two))

	name := filepath.Join(dir, "NODE")
	good, err := os.ReadFile(name)
	require.NoError(t, err)
	damaged := append([]byte(nil), good...)
	damaged[50] ^= 1
	require.NoError(t, os.WriteFile(name, damaged, 0o644))
	text, v = verifyDir(t, dir)
	require.Contains(t, text, dir+": node file DAMAGED")
	require.Contains(t, v.Nodes[0].Faults[0].Error, "checksum")
	require.Len(t, v.Ledgers, 2)
	require.NoError(t, os.Remove(name))
	text, v = verifyDir(t, dir)
	require.Contains(t, text, "there are groups and no node file")
	require.Len(t, v.Ledgers, 2)
}

// TestVerifyUnlisted: what a crash leaves while a group is made is no damage.
func TestVerifyUnlisted(t *testing.T) {
	t.Parallel()
	dir, _, _ := heldNode(t, 1)
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "groups", datadir.ReplicaName(3)), 0o755))
	text, v := verifyDir(t, dir)
	require.Contains(t, text, "harmless: the group's replica was not created here")
	require.Len(t, v.Ledgers, 3)
	require.Empty(t, v.Ledgers[2].Faults)

	require.NoError(t, os.RemoveAll(filepath.Join(dir, "groups")))
	text, v = verifyDir(t, dir)
	require.Contains(t, text, "is gone, and with it the replica's votes")
	require.Len(t, v.Ledgers, 2, "those that are listed")
}

// TestVerifyBehindTheEnd: data after the end of a log is shown, but not reported as damage.
func TestVerifyBehindTheEnd(t *testing.T) {
	t.Parallel()
	dir, one, _ := heldNode(t, 1)
	segment := filepath.Join(one, "ledger-00000001", "0000000000000000.seg")
	f, err := os.OpenFile(segment, os.O_RDWR, 0)
	require.NoError(t, err)
	_, err = f.WriteAt([]byte("rubbish"), 4096+1000)
	require.NoError(t, err)
	require.NoError(t, f.Close())
	text, v := verifyDir(t, dir)
	require.Contains(t, text, "after the end of the log, and not part of it: "+segment+" offset 5096, 7 bytes\n")
	require.Empty(t, v.Advice)
	require.Equal(t, []backup.LeftoverJSON{{Path: segment, Offset: 5096, Bytes: 7}}, v.Ledgers[0].Leftovers)
}

// TestWithoutJournal: dump and digest say that entries may be missing, and print the others.
func TestWithoutJournal(t *testing.T) {
	t.Parallel()
	dir, _, _ := heldNode(t, 1)
	require.NoError(t, os.Remove(filepath.Join(dir, "JOURNAL")))
	for _, args := range [][]string{{"dump"}, {"digest"}, {"digest", "-o", "json"}} {
		r := run(append([]string{"ledger", args[0], dir}, args[1:]...)...)
		require.Equal(t, cli.ExitFailed, r.status)
		require.Contains(t, r.out, "one")
		require.Equal(t, 1, strings.Count(r.err, "the journal is missing"), r.err)
		require.Contains(t, r.err, "entries may be missing")
	}
}

func TestADirectoryInUseNeedsTheLiveFlag(t *testing.T) {
	t.Parallel()
	dir, _ := storeOnDisk(t, kv.BTree, 0)
	// The node opens no group, because a write in progress may look like damage.
	n, err := node.Open(node.Options{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	defer n.Close()
	for verb, want := range map[string]string{"verify": "kv: good", "digest": "kv", "backup": "key-149"} {
		args := []string{"ledger", verb, dir, "--group", "kv"}
		if verb == "backup" {
			args = append(args, "--keys-only")
		}
		require.Contains(t, run(args...).err, "in use by a running node")
		require.Contains(t, succeed(t, append(args, "--live")...), want)
	}
}

func TestVerifyReadsTheNamedConfiguration(t *testing.T) {
	t.Parallel()
	dir, _ := storeOnDisk(t, kv.BTree, 0)
	file := filepath.Join(t.TempDir(), "node.json")
	require.NoError(t, os.WriteFile(file, []byte(`{"engine": "btree"}`), 0o600))
	succeed(t, "ledger", "verify", dir, "--config", file)
	require.NoError(t, os.Truncate(file, 5))
	r := run("ledger", "verify", dir, "--config", file)
	require.Equal(t, cli.ExitFailed, r.status)
	require.Contains(t, r.out, file)
}
