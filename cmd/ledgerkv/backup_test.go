package main

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/charmap"

	backupcmd "github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/backup"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/data"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
)

// TestBackupAndRestore: what backup and range wrote comes back byte for byte, and what is cut off
// is found.
func TestBackupAndRestore(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	content := func() (all data.RangeJSON) { // without the revisions, which begin anew
		require.NoError(t, json.Unmarshal([]byte(s.good("range", "-o", "json")), &all))
		all.Revision = 0
		for i := range all.Items {
			all.Items[i].CreateRevision, all.Items[i].ModRevision, all.Items[i].Version = 0, 0, 0
		}
		return all
	}
	file := filepath.Join(t.TempDir(), "store.json")
	s.good("backup", file)
	require.Equal(t, "restored 0 keys\n", s.good("restore", file), "an empty store")

	s.good("put", "empty", "")
	s.good("put", "\xff key", "<text> \u2028\n")
	require.Zero(t, s.runIn("\x00\xfe", "put", "binary", "-").status)
	size := 1 << 20
	if testing.Short() || !tier.Long {
		size /= 5 // still two transactions of a restore; each byte is slow under the race detector
	}
	for _, k := range strings.Split("abcdef", "") { // more than a transaction takes
		require.Zero(t, s.runIn(strings.Repeat(k, size), "put", "big/"+k, "-").status)
	}
	require.Contains(t, s.good("backup", file), "wrote "+file+": 9 keys at revision ")
	before, ranged := content(), s.good("range", "-o", "json")
	require.Len(t, before.Items, 9)
	written, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, string(written), s.good("backup"), "without a file it goes to standard output")

	r := s.run("restore", file)
	require.Equal(t, cli.ExitFailed, r.status)
	require.Contains(t, r.err, "--overwrite")
	for _, backup := range []string{string(written), ranged} {
		s.good("del", "--all")
		require.Empty(t, content().Items)
		r = s.runIn(backup[:len(backup)/2], "restore")
		require.Equal(t, cli.ExitFailed, r.status)
		require.Contains(t, r.err, "the backup is not complete: it ends in the middle")
		r = s.runIn(backup, "restore", "--overwrite")
		require.Equal(t, result{0, "restored 9 keys\n", ""}, r)
		require.Equal(t, before, content())
	}

	for backup, want := range map[string]string{
		`{"items": [{"key": "a", "value": "1"}], "count": 2}`: "expected 2 keys, found 1",
		`{"items": [{"key": "a", "value": "1"}]}`:             "no count",
		s.good("range", "--limit", "1", "-o", "json"):         "only the first",
		s.good("range", "--keys-only", "-o", "json"):          "value: expected text or base64, found neither",
		"topics\torders\n": "expected what ledgerkv backup",
		`{"items": [`:      "it ends in the middle",
		"":                 "it ends in the middle",
	} {
		r := s.runIn(backup, "restore", "--overwrite")
		require.Equal(t, cli.ExitFailed, r.status, backup)
		require.Contains(t, r.err, want)
	}

	require.Empty(t, s.run("backup").err)
	require.Zero(t, s.runIn("then append events lost\n", "txn").status)
	dir := t.TempDir()
	earlier := filepath.Join(dir, "earlier.json")
	require.NoError(t, os.WriteFile(earlier, []byte("kept"), 0o600))
	for _, args := range [][]string{{earlier}, {filepath.Join(dir, "new.json")}, {"-"}, {"--local"}} {
		r := s.run(append([]string{"backup"}, args...)...)
		require.Equal(t, cli.ExitFailed, r.status, args)
		require.Regexp(t, "backup create.*--keys-only", r.err)
		require.Empty(t, r.out)
	}
	left, err := filepath.Glob(filepath.Join(dir, "*"))
	require.NoError(t, err)
	require.Equal(t, []string{earlier}, left)
	kept, err := os.ReadFile(earlier)
	require.NoError(t, err)
	require.Equal(t, "kept", string(kept))
	withStreams := s.run("backup", "--keys-only")
	require.Contains(t, withStreams.err, backupcmd.StreamsNote)
	require.Equal(t, backupcmd.StreamsNotRestored+"\n", s.runIn(withStreams.out, "restore", "--overwrite").err)
}

func TestRestoreVerifiesTheChecksumAndBringsLeasesBack(t *testing.T) {
	t.Parallel()
	from, to := oneNode(t), oneNode(t)
	from.good("put", "balance", "700000", "--ttl", "1h")
	file := from.good("backup")
	damaged := strings.Replace(file, "700000", "600000", 1)
	r := to.runIn(damaged, "restore")
	require.Equal(t, cli.ExitFailed, r.status)
	require.Contains(t, r.err, "nothing was restored: standard input: the backup was damaged or edited")
	require.Equal(t, "revision 1\n", to.good("put", "other", ""), "the revision was not raised")

	r = to.runIn(damaged, "restore", "--overwrite", "--skip-checksum", "--min-revision", "8000000000000000")
	require.Equal(t, result{0, "restored 1 keys with 1 leases\n", ""}, r)
	require.Equal(t, "revision 8000000000000002\n", to.good("put", "other", ""))
	require.Contains(t, to.good("lease", "list"), "1h")

	r = to.runIn(from.run("backup", "--local").out, "restore", "--overwrite")
	require.Equal(t, "restored 1 keys with 1 leases\n", r.out)
	require.Contains(t, r.err, "without a majority")

	ahead := to.good("backup") // Its revision is ahead of the clock.
	require.Contains(t, from.runIn(ahead, "restore", "--overwrite").err, "--allow-lower-revision restores anyway")
	r = from.runIn(ahead, "restore", "--overwrite", "--allow-lower-revision")
	require.Equal(t, "restored 2 keys with 1 leases\n", r.out, r.err)
}

// TestRestoreInAnyEncoding: a backup that an editor or a shell has saved again comes back byte for
// byte.
func TestRestoreInAnyEncoding(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	const backup = "{\"items\": [\n{\"key\":\"zürich\",\"value\":\"☃ \\u2028\\n\"}\n,{\"key_base64\":\"/w==\",\"value_base64\":\"AP4=\"}\n], \"revision\": 2, \"count\": 2}\n"
	var wide []byte
	for _, u := range utf16.Encode([]rune("\ufeff" + strings.ReplaceAll(backup, "\n", "\r\n"))) {
		wide = binary.LittleEndian.AppendUint16(wide, u)
	}
	for name, file := range map[string]string{
		"UTF-16":           string(wide),
		"byte-order mark":  "\ufeff" + backup,
		"CR":               strings.ReplaceAll(backup, "\n", "\r"),
		"no last line end": strings.TrimSpace(backup),
	} {
		require.Equal(t, result{0, "restored 2 keys\n", ""}, s.runIn(file, "restore"), name)
		require.Equal(t, "☃ \u2028\n", s.good("get", "zürich"), name)
		require.Equal(t, "\x00\xfe", s.good("get", "\xff"), name)
		s.good("del", "--all")
	}
}

// Windows PowerShell decodes what it redirects with a code page.
func TestExportsSurviveARedirectionInACodePage(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	s.good("put", "zürich", "☃ 𝄞")
	for _, export := range [][]string{{"backup"}, {"range", "-o", "json"}} {
		redirected, err := charmap.CodePage437.NewDecoder().String(s.good(export...))
		require.NoError(t, err)
		s.good("del", "--all")
		require.Zero(t, s.runIn("\ufeff"+redirected, "restore").status)
		require.Equal(t, "☃ 𝄞", s.good("get", "zürich"))
	}
}

// TestRestoreChecksFirst: a backup with a fault anywhere, which is named with its line, changes
// nothing.
func TestRestoreChecksFirst(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	const items = 2048
	many := func(last string) string { // more than a transaction takes lies before the fault
		var b strings.Builder
		b.WriteString("{\"items\": [\n")
		for i := range items {
			fmt.Fprintf(&b, "{\"key\":\"%05d\",\"value\":\"v\"},\n", i)
		}
		return fmt.Sprintf("%s%s\n], \"count\": %d}", b.String(), last, items+1)
	}
	const line = "line 2050: "
	for name, test := range map[string]struct{ backup, want string }{
		"Windows-1252":               {many("{\"key\":\"a\",\"value\":\"M\xfcller\"}"), line + "value: the byte 0xfc is not valid UTF-8"},
		"half a character":           {many(`{"key":"a","value":"\ud834"}`), line + `value: \ud834 is half a character`},
		"a key twice":                {many(`{"key":"00001","value":"w"}`), line + "item 2049, key 00001: the key occurs twice, first in line 3"},
		"a name twice":               {many(`{"key":"a","value":"v","key":"b"}`), line + `the key "key" occurs twice`},
		"a value twice":              {many(`{"key":"a","value":"v","value_base64":"dg=="}`), line + "the value occurs twice"},
		"a number":                   {many(`{"key":"a","value":5}`), line + "value: expected text, found a number"},
		"a key without a value":      {many(`{"key":"a"}`), line + "item 2049, key a: value: expected text or base64, found neither"},
		"an empty key":               {many(`{"key":"","value":""}`), line + "item 2049: kv: invalid request: key: expected 1 to 4096 bytes, found none"},
		"wrong base64":               {many(`{"key":"a","value_base64":"AP4"}`), line + "value_base64: illegal base64 data"},
		"a comma too many":           {many(`{"key":"a","value":"v"},`), "line 2051: expected JSON: found ] after a comma"},
		"a value that nothing takes": {many(`{"key":"a","value":"` + strings.Repeat("v", 5<<20) + `"}`), line + "item 2049, key a: kv: invalid request: value: expected a request of at most 4194240 bytes"},
		"zeros at its end":           {many("{\"key\":\"a\",\"val\x00\x00\x00"), "a file that was cut off by a crash or a full disk"},
		"cut off":                    {many(`{"key":"a","value":"v"}`)[:50000], "the backup is not complete: it ends in the middle"},
		"two backups":                {many(`{"key":"a","value":"v"}`) + many(""), "expected nothing after the closing brace, found {"},
		"a count as text":            {`{"items": [], "count": "0"}`, "line 1: count: expected a number, found text"},
		"compressed":                 {"\x1f\x8b\x08\x00\x00\x00\x00\x00", "compressed with gzip"},
	} {
		for _, where := range []string{"a pipe", "a file"} {
			var r result
			if where == "a pipe" {
				r = s.runIn(test.backup, "restore")
			} else {
				file := filepath.Join(t.TempDir(), "backup.json")
				require.NoError(t, os.WriteFile(file, []byte(test.backup), 0o600))
				r = s.run("restore", file)
			}
			require.Equal(t, cli.ExitFailed, r.status, name)
			require.Contains(t, r.err, "nothing was restored: ", name)
			// A busy node may not answer the first attempt to put the large value in time.
			const repeated = "backup: the outcome of the write is unknown; the next attempt failed: "
			require.Contains(t, strings.Replace(r.err, repeated, "", 1), test.want, name)
		}
	}
	require.Equal(t, "0\n", s.good("range", "--count-only"))
	require.Contains(t, s.run("restore", t.TempDir()).err, "is a directory: expected a file")
}

// TestUsersInBackups: they close the cluster into which they are restored, and an administrator
// alone backs them up.
func TestUsersInBackups(t *testing.T) {
	t.Parallel()
	s := closed(t)
	s.good("put", "k", "v")
	s.good("role", "set", "all", "read,write kv")
	s.good("user", "add", "alice=all")
	alice := s.as("alice")
	whole, keys := filepath.Join(t.TempDir(), "whole.json"), filepath.Join(t.TempDir(), "keys.json")
	s.good("backup", whole)
	r := alice.run("backup", keys)
	require.Zero(t, r.status, r.err)
	require.Contains(t, r.err, "these need admin rights")

	other := oneNode(t)
	require.Equal(t, "restored 1 keys, and 5 users, roles, tokens and quotas\n", other.good("restore", whole))
	other.refused(cli.ExitFailed, "this cluster has users", "get", "k")
	other.flags = s.flags
	require.Equal(t, s.good("user", "list"), other.good("user", "list"))
	other.flags = alice.flags
	require.Equal(t, "v", other.good("get", "k"))
	other.refused(cli.ExitFailed, "--keys-only restores without users, roles, tokens and quotas", "restore", whole, "--overwrite")
	for _, args := range [][]string{{whole, "--keys-only"}, {keys}} {
		r = other.run(append([]string{"restore", "--overwrite"}, args...)...)
		require.Equal(t, "restored 1 keys\n", r.out)
		require.Contains(t, r.err, "warning: the revision was not raised")
	}
}

func TestBackupsNeedLeasesAndKeepTheirOwners(t *testing.T) {
	t.Parallel()
	s := closed(t)
	s.good("role", "set", "tenant", "read,write kv:a/*", "lease kv")
	s.good("role", "set", "reader", "read kv")
	s.good("user", "add", "alice=tenant")
	s.good("user", "add", "bob=reader")
	require.Zero(t, s.runIn("then append events raises-the-format\n", "txn").status)
	alice := s.as("alice")
	alice.good("put", "a/k", "v", "--ttl", "1h")
	bob := s.as("bob")
	refused := bob.run("backup", "--keys-only")
	require.Equal(t, cli.ExitFailed, refused.status)
	require.Contains(t, refused.err, "--allow-missing-leases")
	require.Zero(t, bob.run("backup", "--keys-only", "--allow-missing-leases").status)

	other := oneNode(t)
	r := other.runIn(s.run("backup", "--keys-only").out, "restore")
	require.Zero(t, r.status, r.err)
	other.flags = s.flags
	require.Equal(t, s.good("token", "list"), other.good("token", "list"), "the token of the restore is gone")
	require.Contains(t, other.good("backup"), `"owner":"alice"`)
	other.flags = alice.flags
	require.Contains(t, other.good("lease", "list"), "1h")
}
