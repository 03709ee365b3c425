package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/backup"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/archive"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// nodeWithReusedName returns a stopped node that has created a store twice, and its archive.
func nodeWithReusedName(t *testing.T) (dir, backups string) {
	dir, backups = t.TempDir(), t.TempDir()
	store, err := kv.Open(kv.Options{Dir: dir})
	require.NoError(t, err)
	h, ctx := store.Host(), t.Context()
	for _, key := range []string{"dropped", "current"} {
		_, err = h.CreateGroup(ctx, model.NewGroup{Name: "jobs"})
		require.NoError(t, err)
		_, err = h.Store("jobs").Put(ctx, []byte(key), nil)
		require.NoError(t, err)
		_, err = h.Backup(ctx, archive.New(archive.Dir(backups), archive.Options{}), archive.BackupOptions{})
		require.NoError(t, err)
		if key == "dropped" {
			require.NoError(t, h.DropGroup(ctx, "jobs"))
		}
	}
	require.NoError(t, store.Close())
	return dir, backups
}

func TestBackupListIsSortedAndShowsWhenEachStoreBegan(t *testing.T) {
	t.Parallel()
	_, backups := nodeWithReusedName(t)
	const times = ` +store +20\S+Z +20\S+Z .*\n`
	require.Regexp(t, `SIZE +ID\njobs \(dropped\)`+times+`jobs`+times+`kv `, succeed(t, "backup", "list", backups))
	require.Regexp(t, `(?s)"jobs".*"jobs".*"kv"`, succeed(t, "backup", "list", backups, "-o", "json"))
}

func TestARestoreFitsTheSettingsToItsCluster(t *testing.T) {
	t.Parallel()
	dir, backups := nodeWithReusedName(t)
	id := backup.ClusterFileIn(dir).ID.String()
	require.Regexp(t, `(?s)`+id+`.*jobs \(dropped\)`, succeed(t, "backup", "list", backups))
	live := config.Source{Dir: t.TempDir()}
	expect := func(id string) {
		require.NoError(t, os.WriteFile(live.Path(), []byte(`{"cluster_id": "`+id+`"}`), 0o600))
	}
	other := strings.Repeat("1", 32)
	expect(other)
	require.Contains(t, run("backup", "restore", backups, "--dir", live.Dir).err, "expects cluster")
	require.Contains(t, run("backup", "prune", backups, "--keep", "0", "--cluster-id", other).err, "another cluster")
	succeed(t, "backup", "prune", backups, "--keep", "1h", "--cluster-id", id)

	expect(id)
	trial := t.TempDir()
	succeed(t, "backup", "restore", backups, "--dir", trial, "--config", live.Path(), "--rehearsal")
	require.Contains(t, succeed(t, "backup", "restore", backups, "--dir", live.Dir), "--take-over")
	for dir, want := range map[string]string{live.Dir: id, trial: backup.ClusterFileIn(trial).ID.String()} {
		saved, err := config.Load(dir)
		require.NoError(t, err)
		require.Equal(t, want, saved.ClusterID)
		require.Len(t, saved.Groups, 1)
		require.Contains(t, succeed(t, "ledger", "backup", dir, "--group", "jobs"), "current")
	}
}

func TestOfflineCommandsKnowTheClusterFiles(t *testing.T) {
	t.Parallel()
	dir, _ := nodeWithReusedName(t)
	text, v := verifyDir(t, dir)
	require.Empty(t, v.Advice, text)
	require.Contains(t, text, "n1 (catalog): good")
	require.Contains(t, text, "was dropped or has moved")
	require.Len(t, v.Ledgers, 2)
	require.Equal(t, 2, strings.Count(succeed(t, "ledger", "digest", dir), "\n"))
	succeed(t, "ledger", "dump", dir, "--group", backup.CatalogName)
	require.Contains(t, succeed(t, "ledger", "backup", dir, "--group", "jobs"), "current")
	for _, name := range []string{"CLUSTER", datadir.CatalogDir} {
		name = filepath.Join(dir, name)
		require.NoError(t, os.Rename(name, name+".aside"))
		require.Equal(t, cli.ExitFailed, run("ledger", "verify", dir).status, name)
		require.NoError(t, os.Rename(name+".aside", name))
	}

	require.Equal(t, cli.ExitMisuse, run("reinstate").status)
	require.Contains(t, run("reinstate", "--dir", dir).err, "nothing was changed")
	f := backup.ClusterFileIn(dir)
	f.Stopped = "a trial"
	require.NoError(t, f.Save(fs.OS, dir))
	succeed(t, "reinstate", "--dir", dir)
	require.Empty(t, backup.ClusterFileIn(dir).Stopped)

	require.Contains(t, succeed(t, "recover", "--rehearsal", dir), "--cluster-id")
	require.True(t, backup.ClusterFileIn(dir).Rehearsal)
	require.NoError(t, os.Truncate(filepath.Join(dir, "CLUSTER"), 20))
	text, _ = verifyDir(t, dir)
	require.Contains(t, text, "CLUSTER is damaged")
}

func TestARestoreKeepsTheSeedsThatIncludeItsNode(t *testing.T) {
	t.Parallel()
	_, backups := nodeWithReusedName(t)
	for flags, seeds := range map[string]int{
		"--id n1": 2, "--id n2 --peer b:7412": 2, "--peer c:7412": 0, "--rehearsal": 0,
	} {
		source := config.Source{Dir: t.TempDir()}
		old := `{"id": "n1", "peer": "a:7412", "seeds": ["a:7412", "b:7412"]}`
		require.NoError(t, os.WriteFile(source.Path(), []byte(old), 0o600))
		succeed(t, append([]string{"backup", "restore", backups, "--dir", source.Dir}, strings.Fields(flags)...)...)
		saved, err := source.Load()
		require.NoError(t, err)
		require.Len(t, saved.Seeds, seeds, flags)
	}
}

func TestARestoreOfChosenGroupsLeavesOutTheOthers(t *testing.T) {
	t.Parallel()
	_, backups := nodeWithReusedName(t)
	restore := func(only string) result {
		return run("backup", "restore", backups, "--dir", t.TempDir(), "--only", only)
	}
	for only, hasJobs := range map[string]bool{"kv": false, "kv,jobs": true} {
		r := restore(only)
		require.Zero(t, r.status, r.err)
		require.Equal(t, hasJobs, strings.Contains(r.out, "jobs: up to entry"), r.out)
	}
	require.Contains(t, restore("").err, "--only is empty")
	require.Contains(t, restore("jobs").err, "holds the users")
	require.Contains(t, restore("kv,job").err, `there is no group "job"`)
}

func TestARestoreOfChosenGroupsStopsAtATimeOrRevision(t *testing.T) {
	t.Parallel()
	s, backups := oneNode(t), t.TempDir()
	s.good("group", "create", "jobs")
	s.good("group", "create", "other")
	backUp := func(value string) {
		for _, group := range []string{"other", "jobs", "kv"} {
			s.good("put", "k", value, "--group", group)
		}
		r := s.createBackup(backups)
		require.Zero(t, r.status, r.err)
	}
	backUp("old")
	then := time.Now().Format(time.RFC3339Nano)
	backUp("new")
	restore := func(dir, flags string) result {
		return run(append([]string{"backup", "restore", backups, "--dir", dir}, strings.Fields(flags)...)...)
	}
	for flags, want := range map[string]map[string]string{
		"--only kv --time " + then:                 {"kv": "old"},
		"--only kv,jobs --time " + then:            {"kv": "old", "jobs": "old"},
		"--only kv --revision 1":                   {"kv": "old"},
		"--only kv,jobs --revision 2":              {"kv": "new", "jobs": "new"},
		"--only kv,jobs --revision 1 --group jobs": {"kv": "old", "jobs": "old"},
	} {
		dir := t.TempDir()
		r := restore(dir, flags+" -o json")
		require.Zero(t, r.status, "%s: %s", flags, r.err)
		got := map[string]string{}
		for _, g := range decode[backup.RestoreJSON](t, r.out).Groups {
			got[g.Name] = succeed(t, "get", "k", "--dir", dir, "--group", g.Name)
		}
		require.Equal(t, want, got, flags)
	}
	r := restore(t.TempDir(), "--only kv --revision 1 --group jobs")
	require.Equal(t, cli.ExitMisuse, r.status)
	require.Contains(t, r.err, `expected --only to include "jobs"`)
}

func TestARestorePrintsTheStepsThatResumeItsStores(t *testing.T) {
	t.Parallel()
	_, backups := nodeWithReusedName(t)
	out := succeed(t, "backup", "restore", backups, "--dir", t.TempDir(), "--client", "127.0.0.1:7999")
	require.Contains(t, out, "run no job until the cluster has taken the archive over")
	require.Contains(t, out, "\n  ledgerkv stream resume --all --endpoints 127.0.0.1:7999 --group kv\n")
}

func TestATakeoverByHandResumesARestoredCluster(t *testing.T) {
	t.Parallel()
	_, backups := nodeWithReusedName(t)
	m := &members{session: session{t: t}, dir: t.TempDir(), base: freeBase(t)}
	m.endpoints = m.port(1, 1)
	m.startRestored(m.restoreFirst(backups), 1)
	require.Contains(t, m.good("stream", "consumers"), "is paused")
	succeed(t, "backup", "create", backups, "--take-over", "--endpoints", m.endpoints)
	require.Contains(t, m.good("stream", "resume", "--all"), "was not paused")
}

func TestARestoreUnderAnotherNameAdvisesNoTakeover(t *testing.T) {
	t.Parallel()
	_, backups := nodeWithReusedName(t)
	for name, advised := range map[string]bool{"ledgerkv": true, "renamed": false} {
		out := succeed(t, "backup", "restore", backups, "--dir", t.TempDir(), "--cluster", name)
		require.Equal(t, advised, strings.Contains(out, "--take-over"), out)
	}
}

func TestADeclaredStoreThatARestoreLeavesOutRepeatsNoRevision(t *testing.T) {
	t.Parallel()
	source, backups := config.Source{Dir: t.TempDir()}, t.TempDir()
	open := func(dir string) (*kv.Host, kv.Revision) {
		store, err := kv.Open(kv.Options{Dir: dir, Groups: []kv.GroupOptions{kv.StoreGroup(3, "locks")}})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, store.Close()) })
		token, err := store.Host().Store("locks").Put(t.Context(), []byte("lock"), nil)
		require.NoError(t, err)
		return store.Host(), token
	}
	h, old := open(t.TempDir())
	_, err := h.Backup(t.Context(), archive.New(archive.Dir(backups), archive.Options{}), archive.BackupOptions{})
	require.NoError(t, err)
	settings := `{"groups": [{"id": 1, "name": "kv", "kind": "kv"}, {"id": 3, "name": "locks", "kind": "kv"}]}`
	require.NoError(t, os.WriteFile(source.Path(), []byte(settings), 0o600))
	succeed(t, "backup", "restore", backups, "--dir", source.Dir, "--only", "kv")
	_, token := open(source.Dir)
	require.Greater(t, token, old)
}
