package main

import (
	"bytes"
	"encoding/json"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/backup"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/kv/archive"
)

// succeed runs a command that needs no cluster, and returns its output.
func succeed(t *testing.T, args ...string) string {
	t.Helper()
	r := run(args...)
	require.Zero(t, r.status, "%v: %s", args, r.err)
	return r.out
}

func decode[T any](t *testing.T, text string) (value T) {
	t.Helper()
	require.NoError(t, json.Unmarshal([]byte(text), &value), text)
	return value
}

// newKey returns an age public key and the file with its private key.
func newKey(t *testing.T) (recipient, identityFile string) {
	identity, err := age.GenerateHybridIdentity()
	require.NoError(t, err)
	identityFile = filepath.Join(t.TempDir(), "key.txt")
	require.NoError(t, os.WriteFile(identityFile, []byte(identity.String()+"\n"), 0o600))
	return identity.Recipient().String(), identityFile
}

func (s session) createBackup(args ...string) result {
	command := []string{"backup", "create", "--endpoints", s.endpoints, "--timeout", patience.String()}
	return run(append(command, args...)...)
}

// TestArchiveCommands takes a full and an incremental encrypted backup, and uses them in every way.
func TestArchiveCommands(t *testing.T) {
	t.Parallel()
	s, dir := oneNode(t), filepath.Join(t.TempDir(), "archive")
	recipient, identity := newKey(t)
	for _, kind := range []string{"full", "incremental"} {
		s.good("put", "balance", "secret-"+kind)
		s.good("log", "append", "secret-"+kind)
		r := s.createBackup(dir, "--recipient", recipient)
		require.Zero(t, r.status, r.err)
		require.Contains(t, r.out, "kv: "+kind+", up to entry ")
	}
	require.Contains(t, s.createBackup(dir).err, "pass its public key as --recipient")
	require.Regexp(t, `(?s)^cluster dev, .*, encrypted\n.*\nkv +store +\S+Z +\S+Z +1-2 `,
		succeed(t, "backup", "list", dir))
	require.Contains(t, succeed(t, "backup", "verify", dir), "checked only by checksum")
	verified := decode[backup.VerificationJSON](t,
		succeed(t, "backup", "verify", dir, "--identity", identity, "-o", "json"))
	require.True(t, verified.OK && verified.Files >= 4 && verified.Undecrypted == 0, "%+v", verified)

	require.Contains(t, s.run("restore", dir).err, `use "backup restore"`)

	t.Run("Refusals", func(t *testing.T) { testRestoreRefusals(t, dir, identity) })
	t.Run("Damage", func(t *testing.T) { testDamagedArchive(t, dir, identity) })
	t.Run("Settings", func(t *testing.T) { testRestoredSettings(t, dir, identity) })
	t.Run("Cluster", func(t *testing.T) { testRestoredCluster(t, dir, identity) })

	r := s.createBackup(dir, "--recipient", recipient, "--full", "-o", "json")
	require.True(t, decode[archive.Result](t, r.out).Groups[0].Full)
	require.Equal(t, "removed 0 files, 0 B\n", succeed(t, "backup", "prune", dir, "--keep", "1h"))
	require.Zero(t, s.createBackup(dir, "--recipient", recipient).status)
	require.Positive(t, decode[archive.Pruned](t, succeed(t, "backup", "prune", dir, "--keep", "0", "-o", "json")).Files)
	succeed(t, "backup", "verify", dir, "--identity", identity)
}

func testRestoreRefusals(t *testing.T, dir, identity string) {
	_, otherIdentity := newKey(t)
	target := filepath.Join(t.TempDir(), "data")
	for _, test := range []struct {
		args   []string
		status int
		want   string
	}{
		{nil, cli.ExitFailed, "pass the file with its private key as --identity"},
		{[]string{"--identity", otherIdentity}, cli.ExitFailed, "encrypted to a key that is not in"},
		{[]string{"--identity", identity, "--revision", "3"}, cli.ExitNotFound, "revisions 1 to 2"},
		{[]string{"--identity", identity, "--time", "24h ago"}, cli.ExitNotFound, "no backup covers that point"},
		{[]string{"--identity", identity, "--peer", "nowhere"}, cli.ExitFailed, "the settings can't be used"},
		{[]string{"--revision", "0"}, cli.ExitMisuse, "--revision can't be 0"},
		{[]string{"--revision", "1", "--time", "1s ago"}, cli.ExitMisuse, "found both"},
		{[]string{"--time", "2026-03-01T09:30:00"}, cli.ExitMisuse, "expected a time with its zone"},
		{[]string{"--time", "0001-01-01T00:00:00Z"}, cli.ExitMisuse, "expected a time with its zone"},
		{[]string{"--group", "kv"}, cli.ExitMisuse, "--group needs --revision"},
	} {
		r := run(append([]string{"backup", "restore", dir, "--dir", target}, test.args...)...)
		require.Equal(t, test.status, r.status, "%v: %s", test.args, r.err)
		require.Contains(t, r.err, test.want)
		require.NoDirExists(t, target)
	}
}

// testDamagedArchive flips a byte in each file, truncates it and removes it.
func testDamagedArchive(t *testing.T, dir, identity string) {
	target, kinds := filepath.Join(t.TempDir(), "data"), map[string]bool{}
	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		kinds[strings.Split(name, "/")[0]+filepath.Ext(name)] = true
		file := filepath.Join(dir, name)
		intact, err := os.ReadFile(file)
		require.NoError(t, err)
		require.NotContains(t, string(intact), "secret-")
		flipped := bytes.Clone(intact)
		flipped[len(flipped)/2] ^= 1
		for _, damaged := range [][]byte{flipped, intact[:len(intact)-1], {}, nil} {
			require.NoError(t, os.WriteFile(file, damaged, 0o600))
			if damaged == nil {
				require.NoError(t, os.Remove(file))
			}
			r := run("backup", "verify", dir, "-o", "json")
			require.Equal(t, cli.ExitFailed, r.status, name)
			require.Contains(t, r.err, name)
			report := decode[backup.VerificationJSON](t, r.out)
			require.True(t, !report.OK && len(report.Damaged) == 1 && report.Damaged[0].File == name, r.out)

			r = run("backup", "restore", dir, "--dir", target, "--identity", identity)
			require.Equal(t, cli.ExitFailed, r.status, name)
			require.Contains(t, r.err, name)
			require.NoDirExists(t, target)
		}
		if !strings.HasPrefix(name, "data/") {
			succeed(t, "backup", "restore", dir, "--dir", t.TempDir(), "--identity", identity, "--salvage")
			require.Equal(t, cli.ExitFailed, run("backup", "list", dir).status, name)
			listed := succeed(t, "backup", "list", dir, "--salvage", "-o", "json")
			require.Equal(t, "dev", decode[struct{ Cluster string }](t, listed).Cluster)
		}
		return os.WriteFile(file, intact, 0o600)
	}))
	require.Equal(t, map[string]bool{
		"latest": true, "manifests": true, "data.index": true, "data.log": true, "data.snapshot": true,
	}, kinds)
}

// testRestoredSettings restores into directories that hold the old config.json.
func testRestoredSettings(t *testing.T, dir, identity string) {
	restore := func(settings string, args ...string) (string, result) {
		target := t.TempDir()
		require.NoError(t, os.WriteFile(config.Path(target), []byte(settings), 0o600))
		return target, run(append([]string{"backup", "restore", dir, "--dir", target, "--identity", identity}, args...)...)
	}
	const old = `{"id": "n2", "cluster": "dev", "peers": [{"id": "n2", "peer": "127.0.0.1:1"}],
		"groups": [{"id": 1, "name": "kv", "kind": "kv"}, {"id": 2, "name": "log", "kind": "log", "keep_for": "1h"}]}`
	target, r := restore(old)
	require.Contains(t, r.out, "restored node n2 of cluster dev", r.err)
	require.Contains(t, r.out, `needs the "groups"`)
	kept, err := os.ReadFile(config.Path(target))
	require.NoError(t, err)
	require.Equal(t, old, string(kept))
	r = run("backup", "restore", dir, "--dir", target, "--identity", identity)
	require.Contains(t, r.err, "already holds the node n2")

	target, r = restore(old, "--id", "a", "--etcd", "127.0.0.1:9")
	require.Zero(t, r.status, r.err)
	c, err := config.Load(target)
	require.NoError(t, err)
	require.True(t, c.ID == "a" && c.Peers == nil && c.Groups[1].KeepFor > 0, "%+v", c)
	require.Equal(t, "127.0.0.1:9", c.Etcd)

	target, r = restore(`{"groups": [{"id": 1, "name": "kv", "kind": "log"}]}`)
	require.Contains(t, r.err, `group 1 "kv" differs from the archive`)
	require.NoFileExists(t, filepath.Join(target, "NODE"))
}

// testRestoredCluster restores a revision under new names, and runs the commands that it prints.
func testRestoredCluster(t *testing.T, dir, identity string) {
	m := &members{session: session{t: t}, dir: t.TempDir(), base: freeBase(t)}
	m.endpoints = m.port(1, 1)
	restored := m.restoreFirst(dir, "--identity", identity, "--revision", "1", "--cluster", "orders")
	m.startRestored(restored, 2)
	require.Equal(t, "secret-full", m.good("get", "balance"))
	require.Contains(t, m.good("log", "tail", "--from", "1", "--follow=false"), "secret-full")
	require.Equal(t, []string{"new1 voter", "new2 voter"}, m.roles("log"))
	require.Contains(t, m.good("compare"), "no differences between 2 replicas")
}

// restoreFirst restores an archive as the node new1, on the ports of node 1.
func (m *members) restoreFirst(at string, args ...string) backup.RestoreJSON {
	return decode[backup.RestoreJSON](m.t, succeed(m.t, append([]string{
		"backup", "restore", at, "-o", "json", "--dir", filepath.Join(m.dir, "new1"), "--id", "new1",
		"--client", m.port(1, 1), "--peer", m.port(1, 2), "--admin", m.port(1, 3),
	}, args...)...))
}

// startRestored starts a cluster with the commands that a restore has printed, and waits until all
// nodes vote.
func (m *members) startRestored(restored backup.RestoreJSON, size int, more ...string) (nodes []*proc) {
	for i := 1; i <= size; i++ {
		name, command := "new"+m.name(i)[1:], restored.Start
		if i > 1 {
			command = strings.NewReplacer(" DIR ", " "+output.ShellQuoted(filepath.Join(m.dir, name))+" ",
				" NAME ", " "+name+" ",
				"HOST:PORT", m.port(i, 2)+" --client "+m.port(i, 1)+" --admin "+m.port(i, 3)).Replace(restored.Join)
		}
		script := `exec "$0"` + strings.TrimPrefix(command, "ledgerkv") + ` "$@"`
		node := startCommand(m.t, exec.Command("sh", append([]string{"-c", script, os.Args[0]}, more...)...))
		node.line(m.t, name+" ")
		eventually(m.t, name+" is ready", func() bool {
			_, text := page(m.t, m.port(i, 3), "/readyz")
			return text == "ok\n"
		})
		nodes = append(nodes, node)
	}
	return nodes
}

func TestABackupOfASurvivorNeedsAFlagAndIsMarked(t *testing.T) {
	t.Parallel()
	m, nodes := newMembers(t)
	eventually(t, "n1 has the key", func() bool {
		return run("get", "k", "--local", "--endpoints", m.port(1, 1)).status == 0
	})
	for _, lost := range []*proc{nodes[2], nodes[3]} {
		lost.signal(t, os.Kill)
		lost.end(t)
	}
	refusedDir, dir, refused := t.TempDir(), t.TempDir(), make(chan result, 1)
	go func() { refused <- m.createBackup(refusedDir) }() // both wait for a leader
	r := m.createBackup(dir, "--allow-unconfirmed")
	require.Zero(t, r.status, r.err)
	require.Contains(t, r.err, backup.UnconfirmedNote)
	require.Regexp(t, `(?s)`+backup.UnconfirmedNote+`.*\nkv +store .* 1-1 `, succeed(t, "backup", "verify", dir))
	require.Contains(t, succeed(t, "backup", "restore", dir, "--dir", t.TempDir(), "-o", "json"), `"unconfirmed": true`)

	r = <-refused
	require.Equal(t, cli.ExitFailed, r.status)
	require.Contains(t, r.err, "--allow-unconfirmed copies")
	require.Equal(t, cli.ExitNotFound, run("backup", "list", refusedDir).status)
}

func TestARestoreUnderANewNameDropsTheSettingsForJoining(t *testing.T) {
	t.Parallel()
	s, backups, source := oneNode(t), t.TempDir(), config.Source{Dir: t.TempDir()}
	s.good("put", "k", "v")
	require.Zero(t, s.createBackup(backups).status)
	old := `{"id": "n2", "seeds": ["127.0.0.1:7412"], "rejoin": true}`
	require.NoError(t, os.WriteFile(source.Path(), []byte(old), 0o600))
	succeed(t, "backup", "restore", backups, "--dir", source.Dir, "--id", "a")
	saved, err := source.Load()
	require.NoError(t, err)
	require.False(t, saved.Rejoin)
	require.Empty(t, saved.Seeds)
}

func TestARestoreKeepsTheAddressesOfTheNamedMember(t *testing.T) {
	t.Parallel()
	s, backups := oneNode(t), t.TempDir()
	s.good("put", "k", "v")
	require.Zero(t, s.createBackup(backups).status)
	const peers = `"peers": [{"id": "n1", "peer": "127.0.0.1:9012"},
		{"id": "n2", "peer": "127.0.0.1:9022", "client": "127.0.0.1:9021"}]`
	for _, c := range []struct{ own, flag, seed, client string }{
		{`"id": "n1"`, "--id=n2", "127.0.0.1:9022", "127.0.0.1:9021"},
		{`"id": "n2", "peer": "0.0.0.0:9022"`, "--id=n2", "127.0.0.1:9022", "127.0.0.1:9021"},
		{`"engine": "btree"`, "--peer=127.0.0.1:9012", "127.0.0.1:9012", "127.0.0.1:19012"},
		{`"id": "n2"`, "--peer=127.0.0.1:9032", "127.0.0.1:9032", "127.0.0.1:7411"},
	} {
		source := config.Source{Dir: t.TempDir()}
		require.NoError(t, os.WriteFile(source.Path(), []byte("{"+c.own+","+peers+"}"), 0o600))
		steps := succeed(t, "backup", "restore", backups, "--dir", source.Dir, c.flag)
		require.Contains(t, steps, "--seeds "+c.seed)
		require.Contains(t, steps, "every node needs a secret")
		saved, err := source.Load()
		require.NoError(t, err)
		require.LessOrEqual(t, len(saved.Peers), 1)
		require.Equal(t, c.client, saved.Client)
	}
}

// TestAFileMayBeNamedLikeAnArchiveCommand needs a path, because the bare name is the command.
func TestAFileMayBeNamedLikeAnArchiveCommand(t *testing.T) {
	t.Parallel()
	s, dir := oneNode(t), t.TempDir()
	s.good("put", "k", "v")
	for _, name := range []string{"list", "restore"} {
		cmd := exec.Command(os.Args[0], "backup", "./"+name, "--endpoints", s.endpoints, "--timeout", patience.String())
		cmd.Dir = dir
		require.Zero(t, startCommand(t, cmd).end(t))
		s.good("restore", "--overwrite", filepath.Join(dir, name))
	}
}

func TestArchiveCommandsRefuseWrongInput(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, test := range []struct {
		args   []string
		status int
		want   string
	}{
		{[]string{"backup", "list", dir}, cli.ExitNotFound, "there is no backup"},
		{[]string{"backup", "verify", dir}, cli.ExitNotFound, "there is no backup"},
		{[]string{"backup", "prune", dir, "--keep", "1h"}, cli.ExitNotFound, "there is no backup"},
		{[]string{"backup", "prune", dir}, cli.ExitMisuse, "expected --keep"},
		{[]string{"backup", "restore", dir}, cli.ExitMisuse, "--dir is required"},
		{[]string{"backup", "list", ""}, cli.ExitMisuse, "ARCHIVE is empty"},
		{[]string{"backup", "verify", "-o", "json"}, cli.ExitMisuse, "expected the arguments ARCHIVE"},
		{[]string{"backup", "create", "s3:/backups"}, cli.ExitMisuse, "expected s3://BUCKET/PREFIX"},
		{[]string{"backup", "create", dir, "--recipient", "key.txt"}, cli.ExitMisuse, "not an age public key"},
		{[]string{"backup", "create", dir, "--group", "kv"}, cli.ExitMisuse, "unknown flag --group"},
		{[]string{"backup", "s3://backups"}, cli.ExitMisuse, `"backup create"`},
		{[]string{"restore", "s3://backups"}, cli.ExitMisuse, `"backup restore"`},
	} {
		r := run(test.args...)
		require.Equal(t, test.status, r.status, "%v: %s", test.args, r.err)
		require.Contains(t, r.err, test.want, "%v", test.args)
	}
}

func TestProgressIsPrintedOnlyForLongRuns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var file, screen bytes.Buffer
		lines := []*output.ProgressLine{
			output.NewProgressLine(&file, "copying"), output.NewProgressLine(&output.Terminal{File: &screen}, "copying"),
		}
		for done := range int64(3) {
			for _, p := range lines {
				p.Report(archive.Progress{Group: "kv", Done: done << 20, Total: 4 << 20})
			}
			time.Sleep(3 * time.Second)
		}
		for _, p := range lines {
			p.Clear()
		}
		require.Equal(t, "copying kv: 2 MiB of 4 MiB (50%)\n", file.String())
		require.Equal(t, "copying kv: 1 MiB of 4 MiB (25%)\r\x1b[Kcopying kv: 2 MiB of 4 MiB (50%)\r\x1b[K", screen.String())
	})
}

func TestABackupTakesASnapshotWhenOneIsDue(t *testing.T) {
	t.Parallel()
	s, dir := oneNode(t), t.TempDir()
	snapshotsAfter := func(every string) (n int) {
		s.good("put", "k", every)
		r := s.createBackup(dir, "--snapshot-every", every)
		require.Zero(t, r.status, r.err)
		require.NoError(t, filepath.WalkDir(dir, func(name string, _ fs.DirEntry, err error) error {
			if filepath.Ext(name) == ".snapshot" {
				n++
			}
			return err
		}))
		return n
	}
	first := snapshotsAfter("0")
	require.Equal(t, first, snapshotsAfter("1h"))
	require.Equal(t, first+1, snapshotsAfter("1ns"))
}
