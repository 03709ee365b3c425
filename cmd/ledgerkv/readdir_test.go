package main

import (
	"archive/zip"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/kv"
)

// hashDirectory returns the name, mode, modification time and content hash of everything in dir.
func hashDirectory(t *testing.T, dir string) (all []string) {
	require.NoError(t, filepath.Walk(dir, func(name string, info fs.FileInfo, err error) error {
		var content []byte
		if err == nil && info.Mode().IsRegular() {
			content, err = os.ReadFile(name)
		}
		if err == nil {
			all = append(all, fmt.Sprintf("%s %v %v %x", name, info.Mode(), info.ModTime(), sha256.Sum256(content)))
		}
		return err
	}))
	return all
}

// runOnDirectory runs a command with --dir, which must succeed and change nothing.
func runOnDirectory(t *testing.T, dir string, args ...string) result {
	t.Helper()
	before := hashDirectory(t, dir)
	r := run(append(args, "--dir", dir)...)
	require.Zero(t, r.status, r.err)
	require.Equal(t, before, hashDirectory(t, dir))
	return r
}

func TestDirReadsAStoppedNode(t *testing.T) {
	t.Parallel()
	dir, _ := storeOnDisk(t, kv.BTree, 30)
	r := runOnDirectory(t, dir, "range", "key-", "--count-only")
	require.Equal(t, "150\n", r.out)
	require.Empty(t, r.err, "the only voter needs no warning")
	require.Equal(t, "key-149\n",
		runOnDirectory(t, dir, "range", "key-", "--keys-only", "--reverse", "--limit", "1").out)
	require.Contains(t, runOnDirectory(t, dir, "get", "key-149", "-o", "json").out, "key-149")
	require.Equal(t, cli.ExitNotFound, run("get", "missing", "--dir", dir).status)

	require.Contains(t, run("get", "k", "--dir", dir, "--max-staleness", "1s").err, "found both")
	require.Contains(t, run("get", "k", "--dir", dir, "--group", "log").err, "is a log")
}

func TestDirReadsAKilledNode(t *testing.T) {
	t.Parallel()
	for _, engine := range []string{"btree", "pebble"} {
		t.Run(engine, func(t *testing.T) {
			t.Parallel()
			dir, base := t.TempDir(), freeBase(t)
			node := start(t, alone(dir, base, "--engine", engine)...)
			s := newSession(t, base, 1)
			for i := range 20 {
				s.good("put", fmt.Sprint("k", i%7), fmt.Sprint(i))
			}
			want := s.good("range", "k", "-o", "json")

			running := run("get", "k0", "--dir", dir)
			require.Equal(t, cli.ExitFailed, running.status)
			require.Contains(t, running.err, "in use by a running node")
			require.Contains(t, s.run("get", "k0", "--dir", dir).err, "found both")
			require.Contains(t, s.run("get", "k0", "--dir", "").err, "--dir is empty")

			node.signal(t, syscall.SIGKILL)
			node.end(t)
			r := runOnDirectory(t, dir, "range", "k", "-o", "json")
			require.JSONEq(t, want, r.out)
			require.Empty(t, r.err)
		})
	}
}

func TestDirReadsReplicasWithoutAQuorum(t *testing.T) {
	t.Parallel()
	m, nodes := newMembers(t)
	m.good("put", "k", "acknowledged")
	for _, node := range nodes {
		node.signal(t, syscall.SIGKILL)
	}
	holders := 0
	for i, node := range nodes {
		node.end(t)
		dir := filepath.Join(m.dir, m.name(i))
		before := hashDirectory(t, dir)
		// A node that started late may not have the store yet.
		if r := run("get", "k", "--dir", dir); r.out == "acknowledged" {
			require.Contains(t, r.err, "may never have been committed")
			holders++
		}
		require.Equal(t, before, hashDirectory(t, dir))
	}
	require.GreaterOrEqual(t, holders, 2, "a majority has an acknowledged write")
}

func TestDirReadsReleasedData(t *testing.T) {
	t.Parallel()
	names, err := filepath.Glob(filepath.Join("testdata", "released", "*.zip"))
	require.NoError(t, err)
	require.NotEmpty(t, names)
	for _, name := range names {
		t.Run(strings.TrimSuffix(filepath.Base(name), ".zip"), func(t *testing.T) {
			archive, err := zip.OpenReader(name)
			require.NoError(t, err)
			defer archive.Close()
			want, err := fs.ReadFile(archive, "range.json")
			require.NoError(t, err)
			node, err := fs.Sub(archive, "data/n1")
			require.NoError(t, err)
			dir := t.TempDir()
			require.NoError(t, os.CopyFS(dir, node))
			require.JSONEq(t, string(want), runOnDirectory(t, dir, "range", "--from", "", "-o", "json").out)
		})
	}
}
