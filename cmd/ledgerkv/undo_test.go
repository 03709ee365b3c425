package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
)

func TestUndoAndDeletes(t *testing.T) {
	t.Parallel()
	s, backups := oneNode(t), filepath.Join(t.TempDir(), "backups")
	s.good("put", "a/1", "\xff")
	s.good("put", "a/2", strings.Repeat("v", 100))
	s.good("del", "--prefix", "a/")
	s.good("put", "a/3", "new")

	r := s.run("deletes", "--min-keys", "2")
	require.Regexp(t, `^REVISION +TIME +KEYS +UNDO TO +PREFIX\n3 +20\S+Z +2 +2 +a/\n$`, r.out)
	require.Regexp(t, `^to take back the 2 keys of a/:\n  \S+ undo --delete 3 --endpoints \S+\n`+
		`searched the revisions 1 to 4\n$`, r.err)
	require.Contains(t, s.good("deletes", "-o", "json"), `"deletes": []`)
	require.Contains(t, s.run("deletes").err, "--min-keys")

	require.Equal(t, `create a/1: (none) -> "\xff"
create a/2: (none) -> "`+strings.Repeat("v", 60)+`"... (100 bytes)
delete a/3: "new" -> (none)
dry run, nothing was changed; would restore revision 2 from the history: `+
		`2 created, 0 updated, 1 deleted, 0 skipped, 0 unchanged
`, s.good("undo", "a/", "--revision", "2", "--dry-run"))
	lines := s.good("undo", "--all", "--revision", "1", "--only-missing", "-o", "json")
	require.Contains(t, lines, `{"action":"create","key":"a/1","past":{"key":"a/1","value_base64":"/w==",`)
	require.Contains(t, lines, `"origin":"history","before":4,"keys":{"create":1},"unchanged":1,"dry_run":false}`)

	require.Zero(t, run("backup", "create", "--endpoints", s.endpoints, "--timeout", patience.String(), backups).status)
	listed := s.run("deletes", "--min-keys", "2", "--archive", backups)
	require.Zero(t, listed.status, listed.err)
	require.Contains(t, s.good("undo", "a/", "--time", "0s ago"), "revision 5 from the log: 0 created")
	s.refused(cli.ExitNotFound, "the store's first write was after",
		"undo", "a/", "--time", "24h ago", "--archive", backups)

	for want, args := range map[string][]string{
		"either a PREFIX or --all":      {"undo", "--revision", "1"},
		"--revision or --time":          {"undo", "a/"},
		"a time in the past":            {"undo", "a/", "--time", "2999-01-01T00:00:00Z"},
		"need --archive":                {"undo", "a/", "--revision", "1", "--identity", "key"},
		"PREFIX is empty":               {"undo", "a/", "", "--revision", "1"},
		"--only-missing or --overwrite": {"undo", "a/", "--revision", "1", "--only-missing", "--overwrite"},
		"needs --time and --archive":    {"undo", "a/", "--revision", "1", "--former-store"},
		"expected the ID":               {"undo", "--delete", "last"},
		"a point to return to":          {"undo", "--delete", "3", "--revision", "1"},
		"--table is empty":              {"undo", "--table", "", "a", "--revision", "1"},
		"at least 1":                    {"deletes", "--limit", "0"},
	} {
		s.refused(cli.ExitMisuse, want, args...)
	}
}

func TestUndoAsksBeforeItDiscardsLaterWritesInSeveralTables(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	for _, key := range []string{"orders/row/1", "orders/row/2", "users/row/1"} {
		s.good("put", key, "old")
	}
	s.good("put", "orders/catalog", `{"format":1,"indexes":{}}`)
	s.good("put", "users/catalog", `{"format":1,"indexes":{}}`)
	script := filepath.Join(t.TempDir(), "mistake.txn")
	const mistake = "then del orders/row/1\nthen del orders/row/2\nthen del users/row/1\n"
	require.NoError(t, os.WriteFile(script, []byte(mistake), 0o600))
	s.good("txn", script)
	require.Regexp(t, `Z +3 +5 +orders/ \(2 rows\), users/ \(1 row\)\n$`, s.good("deletes", "--min-keys", "3"))
	listed := decode[struct {
		Deletes []struct{ Parts json.RawMessage }
	}](t,
		s.good("deletes", "--min-keys", "3", "-o", "json"))
	require.JSONEq(t, `[{"prefix":"orders/","keys":2,"table":"orders","rows":2},
		{"prefix":"users/","keys":1,"table":"users","rows":1}]`, string(listed.Deletes[0].Parts))

	s.good("put", "orders/row/2", "new")
	s.good("put", "users/row/2", "new")
	want := s.good("range")
	undo := func(flags ...string) []string {
		return append([]string{"undo", "orders/", "users/", "--revision", "5"}, flags...)
	}
	const advice = "overwrite 1 and delete 1 keys that were written after revision 5; pass --only-missing"
	r := s.run(undo()...)
	require.Equal(t, cli.ExitUnequal, r.status)
	require.Contains(t, r.err, advice)
	require.Equal(t, "refused, nothing was changed; would restore revision 5 from the history: "+
		"2 created, 1 updated, 1 deleted, 0 skipped, 2 unchanged\n", r.out)
	r = s.run(undo("-o", "json")...)
	require.Equal(t, cli.ExitUnequal, r.status)
	require.JSONEq(t, `{"revision":5,"origin":"history","before":8,"keys":{"create":2,"update":1,"delete":1},
		"unchanged":2,"dry_run":false,"refused":true}`, r.out)
	r = s.run(undo("--dry-run")...)
	require.Zero(t, r.status)
	require.Contains(t, r.err, advice)
	require.Equal(t, want, s.good("range"))

	require.Contains(t, s.good(undo("--overwrite")...), "undo to --revision 8\n")
	require.Equal(t, 3, strings.Count(s.good("range"), "\told\n"))
	s.good("undo", "--all", "--revision", "8", "--overwrite")
	require.Equal(t, want, s.good("range"))
}

// paste runs the last undo line that a command has printed.
func paste(t *testing.T, printed string) {
	t.Helper()
	lines := regexp.MustCompile(`undo --.*|undo \S+ --delete.*`).FindAllString(printed, -1)
	require.NotEmpty(t, lines, printed)
	r := run(append(strings.Fields(lines[len(lines)-1]), "--timeout", patience.String())...)
	require.Zero(t, r.status, r.err)
}

func TestThePrintedLineTakesBackOneDeleteOfSeveral(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	s.good("group", "create", "acme")
	s.flags = []string{"--group", "acme"}
	s.good("put", "t/catalog", `{"format":1,"encoding":{"codec":"json","key":"string,string"}}`)
	for _, key := range []string{"t/row/a 1", "t/row/a 2", "t/row/b 1", "t/row/b 2"} {
		s.good("put", key, "{}")
	}
	s.good("del", "--prefix", "t/row/a ")
	s.good("del", "--prefix", "t/row/b 2")
	s.good("put", "t/row/b 2", "{}")
	keys := func() string { return strings.NewReplacer("\t{}\n", ",").Replace(s.good("table", "rows", "t")) }
	paste(t, s.run("deletes", "--min-keys", "2").err)
	require.Equal(t, "a 1,a 2,b 1,b 2,", keys())

	script := filepath.Join(t.TempDir(), "mistake.txn")
	var mistake strings.Builder
	for i := range 10 {
		s.good("put", fmt.Sprint("keys/", i), "v")
		fmt.Fprintf(&mistake, "then del keys/%d\n", i)
	}
	require.NoError(t, os.WriteFile(script, []byte(mistake.String()), 0o600))
	words := strings.Fields(s.good("put", "keys/leaked", "v"))
	good := words[len(words)-1]
	s.good("txn", script)
	s.good("del", "keys/leaked")
	r := s.run("undo", "keys/", "--revision", good, "--only-missing")
	require.Equal(t, cli.ExitUnequal, r.status)
	require.Regexp(t, `(?s)^10 missing under keys/, .*\n1 missing under keys/leaked, .*pass --revive-all`, r.err)
	require.Empty(t, s.good("range", "keys/"))
	require.Contains(t, s.good("undo", "keys/", "--revision", good, "--dry-run", "-o", "json"), `"undo":`)
	first, _, _ := strings.Cut(r.err, "\n")
	paste(t, first)
	require.Equal(t, 10, strings.Count(s.good("range", "keys/"), "\n"))
	s.good("undo", "keys/", "--revision", good, "--revive-all")
	require.Equal(t, "v", s.good("get", "keys/leaked"))

	s.good("del", "--prefix", "t/row/")
	s.good("undo", "--table", "t", "b", "--revision", good)
	require.Equal(t, "b 1,b 2,", keys())
}

func TestUndoReadsAFormerStoreOnlyOnRequest(t *testing.T) {
	t.Parallel()
	s, backups := oneNode(t), t.TempDir()
	s.good("group", "create", "acme")
	s.good("put", "--group", "acme", "plan", "gold")
	s.good("put", "--group", "acme", "gone", "v")
	s.good("del", "--group", "acme", "gone")
	then := time.Now().Format(time.RFC3339Nano)
	require.Zero(t, s.createBackup(backups).status)
	s.good("group", "drop", "acme")
	s.good("group", "create", "acme")

	undo := []string{"undo", "--all", "--group", "acme", "--time", then, "--archive", backups}
	s.refused(cli.ExitFailed, "pass --former-store", undo...)
	require.Empty(t, s.good("range", "--group", "acme"))
	s.good(append(undo, "--former-store")...)
	require.Equal(t, "plan\tgold\n", s.good("range", "--group", "acme"))
	paste(t, s.run("deletes", "--group", "acme", "--min-keys", "1", "--since", "1h ago", "--archive", backups).err)
	require.Equal(t, "gone\tv\nplan\tgold\n", s.good("range", "--group", "acme"))
}

func TestUndoAndDeletesReadADamagedEncryptedArchiveOfAnotherCluster(t *testing.T) {
	t.Parallel()
	old, s, backups := oneNode(t), oneNode(t), t.TempDir()
	recipient, identity := newKey(t)
	old.good("group", "create", "extra") // A cluster with a created group has its ID.
	s.good("group", "create", "extra")
	id := old.nodes()[0].Cluster.ID
	old.good("put", "a/1", "v", "--ttl", "1h")
	old.good("put", "b/1", "v")
	require.Zero(t, old.createBackup(backups, "--recipient", recipient).status)
	before := time.Now().Format(time.RFC3339Nano)
	old.good("del", "a/1")
	between := time.Now().Format(time.RFC3339Nano)
	old.good("del", "b/1")
	require.Zero(t, old.createBackup(backups, "--recipient", recipient).status)
	require.NoError(t, os.Truncate(filepath.Join(backups, "latest"), 5))

	s.flags = []string{"--archive", backups}
	for _, needed := range [][]string{{"--salvage"}, {"--archive-cluster-id", id}, {"--identity", identity}} {
		require.Contains(t, s.run("deletes").err, needed[0])
		require.Contains(t, s.run("undo", "--all", "--time", before).err, needed[0])
		s.flags = append(s.flags, needed...)
	}
	require.Regexp(t, `PREFIX\n.* a/1\n.* b/1\n$`, s.good("deletes", "--min-keys", "1"))
	require.Regexp(t, `PREFIX\n.* b/1\n$`, s.good("deletes", "--min-keys", "1", "--limit", "1"))
	require.Regexp(t, `PREFIX\n.* b/1\n$`, s.good("deletes", "--min-keys", "1", "--since", between))
	s.refused(cli.ExitUnequal, "deadline-unknown", "undo", "--all", "--time", before)
	require.Contains(t, s.good("undo", "--all", "--time", before, "--detach-ended"), "1 created")
	s.flags = nil
	require.Equal(t, "a/1\tv\nb/1\tv\n", s.good("range"))
}
