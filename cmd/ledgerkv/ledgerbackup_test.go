package main

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/backup"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
)

// storeOnDisk creates the directory of a closed node with a store and a log, and returns the
// store's backup from when it ran. The store's log is longer than a segment. With snapshots, its
// first entries have been removed.
func storeOnDisk(t *testing.T, engine kv.EngineKind, imageEveryEntries uint64) (dir, content string) {
	t.Helper()
	dir = t.TempDir()
	quiet := slog.New(slog.NewTextHandler(io.Discard, nil))
	factory, err := kv.NewFactory(engine, kv.EngineOptions{Dir: filepath.Join(dir, "engines"), Logger: quiet})
	require.NoError(t, err)
	n, err := node.Open(node.Options{Dir: dir, Logger: quiet})
	require.NoError(t, err)
	group, err := n.OpenGroup(node.GroupOptions{
		ID: 1, Name: "kv", Factory: factory, SegmentSize: 1 << 16, ImageEveryEntries: imageEveryEntries,
		KeepBytes: 1,
	})
	require.NoError(t, err)
	_, err = n.OpenGroup(node.GroupOptions{ID: 2, Name: "log", SegmentSize: 1 << 16})
	require.NoError(t, err)
	store, err := kv.Attach(group)
	require.NoError(t, err)
	put := func(i int) {
		_, err := store.Put(t.Context(), fmt.Appendf(nil, "key-%03d", i%150), bytes.Repeat([]byte{byte(i)}, 1000))
		require.NoError(t, err)
	}
	for i := range 200 {
		put(i)
	}
	if imageEveryEntries > 0 {
		i := 200
		eventually(t, "the log is trimmed", func() bool { put(i); i++; return group.Ledger().Base().ID.Index > 0 })
	}
	_, err = store.Stream("events").Append(t.Context(), []byte("not in the backup"))
	require.NoError(t, err)
	var out bytes.Buffer
	require.NoError(t, store.BackupKeys(t.Context(), &out))
	require.NoError(t, n.Close())
	require.NoError(t, factory.Close())
	content, _, _ = strings.Cut(out.String(), `"sha256"`)
	return dir, content
}

// TestLedgerBackup: the backup contains all of a store that a node's disk holds, on either engine,
// and nothing that follows damage.
func TestLedgerBackup(t *testing.T) {
	t.Parallel()
	for _, engine := range []kv.EngineKind{kv.BTree, kv.Pebble} {
		for _, every := range []uint64{0, 30} {
			t.Run(fmt.Sprint(engine, every), func(t *testing.T) {
				t.Parallel()
				dir, content := storeOnDisk(t, engine, every)
				r := run("ledger", "backup", dir)
				require.Equal(t, cli.ExitFailed, r.status)
				require.Regexp(t, "--keys-only.*ledgerkv recover", r.err)
				require.Empty(t, r.out)
				r = run("ledger", "backup", "--keys-only", dir)
				require.Zero(t, r.status, r.err)
				require.Equal(t, content, unconfirmed(t, r.out))
				require.Contains(t, r.err, "n1 kv: everything up to entry ")
				require.Contains(t, r.err, "may never have been committed")
				require.Contains(t, r.err, backup.StreamsNote)
			})
		}
	}
}

// unconfirmed returns the part of a backup from disk that equals that of a running store.
func unconfirmed(t *testing.T, file string) string {
	t.Helper()
	content, _, _ := strings.Cut(file, `"sha256"`)
	require.Contains(t, content, `"without_majority": true, `)
	return strings.Replace(content, `"without_majority": true, `, "", 1)
}

// damage flips a byte in the middle of a file.
func damage(t *testing.T, name string) {
	t.Helper()
	b, err := os.ReadFile(name)
	require.NoError(t, err)
	b[len(b)/2] ^= 1
	require.NoError(t, os.WriteFile(name, b, 0o600))
}

func TestLedgerBackupOfDamage(t *testing.T) {
	t.Parallel()
	dir, _ := storeOnDisk(t, kv.BTree, 0)
	file := filepath.Join(t.TempDir(), "store.json")
	damage(t, filepath.Join(dir, "groups", datadir.ReplicaName(1), "ledger-00000001", "0000000000000001.seg"))
	r := run("ledger", "backup", "--keys-only", dir, file)
	require.Equal(t, cli.ExitFailed, r.status)
	require.Contains(t, r.err, "0000000000000001.seg")
	require.Contains(t, r.err, "may be missing in the backup")
	require.Contains(t, r.out, "wrote "+file)
	written, err := os.ReadFile(file)
	require.NoError(t, err)
	require.NotContains(t, string(written), "key-149")
	require.Contains(t, string(written), `"key":"key-050"`)

	dir, content := storeOnDisk(t, kv.BTree, 30)
	images, err := filepath.Glob(filepath.Join(dir, "groups", datadir.ReplicaName(1), "images", "*.img"))
	require.NoError(t, err)
	require.Len(t, images, 2)
	damage(t, images[1])
	r = run("ledger", "backup", "--keys-only", dir)
	require.Equal(t, content, unconfirmed(t, r.out), "the older snapshot and the log after it are as good")
	require.Zero(t, r.status, r.err)
	require.Contains(t, r.err, images[1])
	damage(t, images[0])
	require.NoError(t, os.Remove(file))
	r = run("ledger", "backup", "--keys-only", dir, file)
	require.Equal(t, cli.ExitFailed, r.status)
	require.Contains(t, r.err, "nothing of the state can be read")
	require.NoFileExists(t, file)
}

// TestLedgerBackupOfMissingFiles: what is known to have been there is missed, and what the log
// alone has is enough.
func TestLedgerBackupOfMissingFiles(t *testing.T) {
	t.Parallel()
	for _, every := range []uint64{0, 30} {
		dir, _ := storeOnDisk(t, kv.BTree, every)
		segments, err := filepath.Glob(filepath.Join(dir, "groups", datadir.ReplicaName(1), "ledger-00000001", "*.seg"))
		require.NoError(t, err)
		require.NoError(t, os.Remove(segments[len(segments)-1]))
		r := run("ledger", "backup", "--keys-only", dir)
		require.Equal(t, cli.ExitFailed, r.status, "nothing but the sealed segment before it tells of the last one: %s", r.err)
		require.Contains(t, r.err, "may be missing in the backup")
	}

	dir, content := storeOnDisk(t, kv.BTree, 0)
	group := filepath.Join(dir, "groups", datadir.ReplicaName(1))
	unreadable := filepath.Join(group, "images", "0000000000001000-0123456789abcdef.img")
	require.NoError(t, os.WriteFile(unreadable, []byte("fetched, and not installed yet"), 0o600))
	r := run("ledger", "backup", "--keys-only", dir)
	require.Equal(t, cli.ExitFailed, r.status, "the image went on behind the log: %s", r.err)
	require.Contains(t, r.err, "may be missing in the backup")
	require.NoError(t, os.Remove(unreadable))

	require.NoError(t, os.Remove(filepath.Join(group, "base-00000001")))
	r = run("ledger", "backup", "--keys-only", dir)
	require.Equal(t, cli.ExitFailed, r.status)
	require.Equal(t, content, unconfirmed(t, r.out),
		"the log begins with its first entry, whatever the base file said: %s", r.err)
}

func TestLedgerBackupTakesOneStore(t *testing.T) {
	t.Parallel()
	dir, _, _ := heldNode(t, 1)
	r := run("ledger", "backup", "--keys-only", dir)
	require.Equal(t, cli.ExitFailed, r.status)
	require.Contains(t, r.err, "expected one store, found none")
}

// TestLostMajority is the way out of it that docs/operations/recovery.md describes.
func TestLostMajority(t *testing.T) {
	t.Parallel()
	dir, base := t.TempDir(), freeBase(t)
	dev, _ := startDev(t, dir, base, "--engine", "btree")
	s := newSession(t, base, 3)
	for _, k := range strings.Split("abcdef", "") {
		s.good("put", k, "1")
	}
	s.converged(3)
	for _, pid := range dev.pids(t) {
		require.NoError(t, syscall.Kill(pid, syscall.SIGKILL))
	}
	dev.signal(t, os.Interrupt)
	dev.end(t)

	n3 := filepath.Join(dir, "n3")
	alone := start(t, "server", "--dir", n3)
	alone.line(t, "n3 pid=")
	file := filepath.Join(t.TempDir(), "rescue.json")
	r := s.run("backup", "--local", file)
	require.Equal(t, cli.ExitFailed, r.status)
	require.Contains(t, r.err, "ledgerkv recover "+n3)
	require.NoFileExists(t, file)
	require.Contains(t, run("ledger", "backup", n3, file).err, "in use by a running node")
	alone.signal(t, os.Interrupt)
	require.Zero(t, alone.end(t))

	require.Contains(t, run("ledger", "backup", dir, file).err, "expected one store, found n1 kv, n2 kv, n3 kv")
	r = run("ledger", "backup", n3, file)
	require.Zero(t, r.status, r.err)
	require.Equal(t, "wrote "+file+": 6 keys at revision 6\n", r.out)
	r = oneNode(t).run("restore", file)
	require.Equal(t, "restored 6 keys\n", r.out)
	require.Contains(t, r.err, "without a majority")
}
