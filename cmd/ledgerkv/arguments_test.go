package main

import (
	"bytes"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/input"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/node"
)

// TestEmptyArguments: what an unset variable of a shell leaves is refused by its name before
// anything is done, but for what is a value like any other.
func TestEmptyArguments(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, test := range []struct {
		args   []string
		status int
		want   string
	}{
		{[]string{"del", "--prefix", ""}, cli.ExitMisuse, "KEY is empty, which with --prefix would remove every key"},
		{[]string{"del", "--all", "x"}, cli.ExitMisuse, "expected --all, or a KEY, found both"},
		{[]string{"del"}, cli.ExitMisuse, "expected the arguments KEY, found none"},
		{[]string{"del", "a", "--group", ""}, cli.ExitMisuse, "--group is empty"},
		{[]string{"put", "a", "b", "--endpoints="}, cli.ExitMisuse, "--endpoints is empty"},
		{[]string{"put", "a", "b", "--cluster", ""}, cli.ExitMisuse, "--cluster is empty"},
		{[]string{"put", "", "b"}, cli.ExitFailed, "KEY is empty"},
		{[]string{"get", ""}, cli.ExitFailed, "KEY is empty"},
		{[]string{"cas", "", "--mod-revision", "0", "x"}, cli.ExitFailed, "KEY is empty"},
		{[]string{"restore", "--overwrite", ""}, cli.ExitMisuse, "FILE is empty"},
		{[]string{"backup", ""}, cli.ExitMisuse, "FILE is empty"},
		{[]string{"txn", ""}, cli.ExitMisuse, "FILE is empty"},
		{[]string{"member", "remove", ""}, cli.ExitMisuse, "NODE is empty"},
		{[]string{"member", "remove", "n1", "--group", ""}, cli.ExitMisuse, "--group is empty"},
		{[]string{"member", "replace", "", "n4=a:1"}, cli.ExitMisuse, "OLD is empty"},
		{[]string{"member", "replace", "n1", ""}, cli.ExitMisuse, "NEW=HOST:PORT is empty"},
		{[]string{"priority", "n1=1", ""}, cli.ExitMisuse, "NODE=N is empty"},
		{[]string{"transfer", "--to", ""}, cli.ExitMisuse, "--to is empty"},
		{[]string{"server", "--dir", ""}, cli.ExitMisuse, "--dir is empty"},
		{[]string{"server", "--init", "--dir", dir, "--id", ""}, cli.ExitMisuse, "--id is empty"},
		{[]string{"server", "--init", "--dir", dir, "--peers", ""}, cli.ExitMisuse, "--peers is empty"},
		{[]string{"dev", "--dir", ""}, cli.ExitMisuse, "--dir is empty"},
		{[]string{"ledger", "verify", ""}, cli.ExitMisuse, "DIR is empty"},
		{[]string{"ledger", "backup", dir, ""}, cli.ExitMisuse, "FILE is empty"},
	} {
		r := run(test.args...)
		require.Equal(t, test.status, r.status, "%q: %s", test.args, r.err)
		require.Contains(t, r.err, test.want, "%q", test.args)
		require.Empty(t, r.out, "%q", test.args)
	}
	require.NoFileExists(t, config.Path(dir))
}

// TestEmptyThatIsMeant: reads of everything and empty values go on working, and all keys go when
// they are asked for by name.
func TestEmptyThatIsMeant(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	s.good("put", "a", "")
	s.good("put", "b", "2")
	require.Equal(t, "a\t\"\"\nb\t2\n", s.good("range", ""))
	require.Equal(t, "a\t\"\"\nb\t2\n", s.good("range", "--from", "", "--to", ""))
	s.good("status", "--group", "")
	require.Contains(t, s.run("status", "--group", "k").err, `there is no such group: "k"`)
	require.Contains(t, s.run("format", "--group", "k").err, `there is no such group: "k"`)
	s.good("member", "list", "--group", "")
	r := s.runIn("then del --prefix \"\"\n", "txn")
	require.Equal(t, cli.ExitFailed, r.status)
	require.Contains(t, r.err, "line 1: the PREFIX after del --prefix is empty, which would remove every key")
	require.Equal(t, "2\n", s.good("range", "--count-only"))
	require.Equal(t, "deleted 2, revision 3\n", s.good("del", "--all"))
	require.Equal(t, "deleted 0, revision 3\n", s.good("del", "--all"))
}

// TestHiddenCharactersInArguments: an argument with an invisible character is stored unchanged,
// with a warning. If the command fails, the character is reported too.
func TestHiddenCharactersInArguments(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	r := s.run("put", "a\r", "“1”")
	require.Equal(t, result{0, "revision 1\n", "KEY was stored as it was given; is that intended? found CARRIAGE RETURN (U+000D) after \"a\": remove it\n" +
		"VALUE was stored as it was given; is that intended? found “ LEFT DOUBLE QUOTATION MARK (U+201C) at the beginning: write \"\n"}, r)
	require.Equal(t, "“1”", s.good("get", "a\r"))
	require.Equal(t, result{0, "revision 2\n", ""}, s.runIn("\ufeff1\r\n", "put", "b", "-"), "what a file has is bytes")
	require.Equal(t, "\ufeff1\r\n", s.good("get", "b"))
	for _, test := range []struct {
		args []string
		want string
	}{
		{[]string{"get", "b\u00a0"}, `the argument "b\u00a0" may be the cause: found NO-BREAK SPACE (U+00A0) after "b"`},
		{[]string{"get", "b", "--group", "kv\r"}, `the argument "kv\r" may be the cause: found CARRIAGE RETURN (U+000D) after "kv"`},
		{[]string{"get", "b", "--at-least", "1\u200b"}, "found ZERO WIDTH SPACE (U+200B) after \"1\""},
		{[]string{"del", "–prefix", "b"}, "expected --prefix, or -- before an argument that begins like this, found – EN DASH (U+2013) at the beginning"},
		{[]string{"member", "add", "n4\u200b=127.0.0.1:7"}, `"n4\u200b" can't be the name of a node: found ZERO WIDTH SPACE (U+200B)`},
		{[]string{"member", "add", "n4=127.0.0.1:7\r"}, "found CARRIAGE RETURN (U+000D)"},
		{[]string{"member", "remove", "n1\r"}, `"n1\r" is not a member of any group`},
	} {
		r := s.run(test.args...)
		require.NotZero(t, r.status, "%q", test.args)
		require.Contains(t, r.err, test.want, "%q", test.args)
	}
	for _, endpoints := range []string{`"127.0.0.1:7411"`, "127.0.0.1:7411\u200b", "127.0.0.1:7411，127.0.0.1:7421"} {
		r := run("get", "b", "--endpoints", endpoints)
		require.Equal(t, cli.ExitMisuse, r.status)
		require.Contains(t, r.err, "--endpoints: expected host:port,..., found ", endpoints)
	}
}

// TestNamesForGood: a new node refuses a name that can't be typed. A node that already has such a
// name keeps it.
func TestNamesForGood(t *testing.T) {
	t.Parallel()
	const odd = "n1\u200b"
	require.Contains(t, run("server", "--check", "--dir", t.TempDir(), "--id", strings.Repeat("n", 65)).err,
		"id: expected at most 64 bytes, found 65")
	require.Contains(t, run("member", "add", strings.Repeat("n", 65)+"=127.0.0.1:7").err, "expected at most 64 bytes, found 65")
	require.Contains(t, run("range", strings.Repeat("k", 5000)).err, "prefix: expected at most 4097 bytes, found 5000")
	for flag, want := range map[string]string{"--id": "id: found ZERO WIDTH SPACE", "--cluster": "cluster: found ZERO WIDTH SPACE"} {
		dir := t.TempDir()
		r := run("server", "--init", "--dir", dir, flag, odd)
		require.Equal(t, cli.ExitFailed, r.status)
		require.Contains(t, r.err, want)
		require.NoFileExists(t, config.Path(dir))
	}
	require.Contains(t, run("server", "--check", "--dir", t.TempDir(), "--groups", "1:kv\u00a0:kv").err,
		"groups[0].name: found NO-BREAK SPACE")

	dir := t.TempDir()
	quiet := slog.New(slog.NewTextHandler(io.Discard, nil))
	n, err := node.Open(node.Options{Dir: dir, ID: odd, Cluster: "c\u200b", Logger: quiet})
	require.NoError(t, err)
	_, err = n.OpenGroup(node.GroupOptions{ID: 1, Name: "log\u200b"})
	require.NoError(t, err)
	require.NoError(t, n.Close())
	r := run("server", "--check", "--dir", dir, "--id", odd, "--cluster", "c\u200b", "--groups", "1:log\u200b:log")
	require.Zero(t, r.status, r.err)
	require.Contains(t, run("server", "--check", "--dir", dir, "--id", odd, "--cluster", "d\u200b").err,
		"cluster: found ZERO WIDTH SPACE")
}

// TestNamesInAnotherEncoding: a node whose configuration was saved in Latin-1 has a name with
// U+FFFD, and goes on once the file spells that out.
func TestNamesInAnotherEncoding(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(config.Path(dir),
		[]byte("{\"cluster\": \"M\xfcller\", \"groups\": [{\"id\": 1, \"name\": \"log\", \"kind\": \"log\"}]}"), 0o644))
	require.Contains(t, run("server", "--check", "--dir", dir).err, "line 1: the byte 0xfc is not valid UTF-8")
	n, err := node.Open(node.Options{Dir: dir, Cluster: "M\ufffdller", Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	require.NoError(t, n.Close())
	require.Regexp(t, "line 1: .* is not UTF-8", run("server", "--check", "--dir", dir).err)
	require.NoError(t, os.WriteFile(config.Path(dir),
		[]byte(`{"cluster": "M\ufffdller", "groups": [{"id": 1, "name": "log", "kind": "log"}]}`), 0o644))
	r := run("server", "--check", "--dir", dir)
	require.Zero(t, r.status, r.err)
	require.Contains(t, run("server", "--check", "--dir", dir, "--groups", "1:gr\ufffdn:log").err,
		"groups[0].name: found REPLACEMENT CHARACTER")
}

// TestCheckSettings: a configuration can be looked at without a node.
func TestCheckSettings(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write := func(text string) { require.NoError(t, os.WriteFile(config.Path(dir), []byte(text), 0o644)) }
	write(`{"id": "n7", "timings": {"tick": "5ms"}}`)
	r := run("server", "--check", "--dir", dir)
	require.Zero(t, r.status, r.err)
	require.JSONEq(t, `{"id": "n7", "cluster": "ledgerkv", "client": "127.0.0.1:7411", "peer": "127.0.0.1:7412", "admin": "127.0.0.1:7413", "engine": "pebble", "log_level": "info",
		"groups": [{"id": 1, "name": "kv", "kind": "kv"}, {"id": 2, "name": "log", "kind": "log"}], "timings": {"tick": "5ms"}}`, r.out)
	write(`{"timings": {"heartbeat": "1s"}, "limits": {"snapshot_bytes_per_second": 1},
		"groups": [{"id": 1, "name": "kv", "kind": "kv", "segment_size": 70000}]}`)
	r = run("server", "--check", "--dir", dir)
	require.Equal(t, cli.ExitFailed, r.status)
	for _, want := range []string{
		"timings.heartbeat is 1s, expected at most a third of timings.election",
		"limits.snapshot_bytes_per_second is 1",
		"groups[0]: segment_size: expected a power of two",
	} {
		require.Contains(t, r.err, want)
	}
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Len(t, entries, 1, "nothing was run")
}

// endless is standard input that never ends.
type endless struct{ read atomic.Int64 }

func (e *endless) Read(p []byte) (int, error) {
	e.read.Add(int64(len(p)))
	return len(p), nil
}

// TestTooLargeFromStandardInput: a value that nothing takes is refused by its own limit, and not
// read to its end.
func TestTooLargeFromStandardInput(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		args []string
		want string
	}{
		{[]string{"put", "k", "-"}, "value: expected at most 4186112 bytes, found more than 16777216 on standard input"},
		{[]string{"cas", "k", "--mod-revision", "0", "-"}, "value: expected at most 4186112 bytes"},
		{[]string{"log", "append", "-"}, "entry: expected at most 16777216 bytes"},
	} {
		var in endless
		var out, errs bytes.Buffer
		require.Equal(t, cli.ExitFailed, program().Run(t.Context(), test.args, cli.Streams{In: &in, Out: &out, Err: &errs}))
		require.Contains(t, errs.String(), test.want)
		require.Less(t, in.read.Load(), int64(input.MaxBytes+1<<20))
	}
}

// TestTerminal: users' text stays text where people read it, and bytes elsewhere.
func TestTerminal(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	const value = "\x1b]0;owned\a\x1b[2Jgrün\u009b1m\u202e\tx\n\xff"
	require.Zero(t, s.runIn(value, "put", "k", "-").status)
	require.Equal(t, value, s.good("get", "k"))
	var screen bytes.Buffer
	require.Zero(t, program().Run(t.Context(), []string{"get", "k", "--endpoints", s.endpoints},
		cli.Streams{In: strings.NewReader(""), Out: &output.Terminal{File: &screen}, Err: io.Discard}))
	require.Equal(t, `\u001b]0;owned\u0007\u001b[2Jgrün\u009b1m\u202e`+"\tx\n"+`\xff`+"\n", screen.String())

	screen.Reset()
	out := &output.Terminal{File: &screen}
	for _, b := range []byte("grün ☃") { // as buffers cut it
		_, err := out.Write([]byte{b})
		require.NoError(t, err)
	}
	require.Equal(t, "grün ☃", screen.String())
}

// TestBackupTo: a backup goes where a link leads and into a pipe, and replaces no directory.
func TestBackupTo(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	s.good("put", "k", "v")
	want, dir := s.good("backup"), t.TempDir()
	file, link, pipe := filepath.Join(dir, "file"), filepath.Join(dir, "link"), filepath.Join(dir, "pipe")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	require.NoError(t, os.Symlink(file, link))
	s.good("backup", link)
	got, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, want, string(got))

	require.NoError(t, syscall.Mkfifo(pipe, 0o600))
	read := make(chan string, 1)
	go func() {
		b, _ := os.ReadFile(pipe)
		read <- string(b)
	}()
	require.Empty(t, s.good("backup", pipe))
	require.Equal(t, want, <-read)

	require.NoError(t, os.Symlink(filepath.Join(dir, "unmounted", "file"), filepath.Join(dir, "lost")))
	require.Contains(t, s.run("backup", filepath.Join(dir, "lost")).err, "which does not exist: is a disk not mounted?")
	require.Contains(t, s.run("backup", dir).err, "is a directory: expected the name of a file")
	entries, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Len(t, entries, 4, "nothing is left over")
}

// TestVariablesAreNamed: a variable that a file with Windows line ends or quotes has set is said to
// be the reason.
func TestVariablesAreNamed(t *testing.T) {
	for value, want := range map[string]string{
		`"127.0.0.1:7411"`:                 "LEDGERKV_ENDPOINTS: expected host:port,..., found a space or a quote at the beginning or the end",
		"127.0.0.1:7411\u200b":             "LEDGERKV_ENDPOINTS: expected host:port,..., found ZERO WIDTH SPACE (U+200B)",
		"127.0.0.1\r\n:7411,127.0.0.1:741": "LEDGERKV_ENDPOINTS: expected host:port,..., found CARRIAGE RETURN (U+000D)",
		"127.0.0.1:7411 127.0.0.1:7421":    "found SPACE (U+0020) after \"127.0.0.1:7411\": remove it, or write a comma between two addresses",
		"http://127.0.0.1:7411":            "LEDGERKV_ENDPOINTS: expected host:port,..., found \"http://127.0.0.1:7411\"",
		" ":                                "LEDGERKV_ENDPOINTS: expected host:port,..., found nothing",
	} {
		t.Setenv(connect.EndpointsVariable, value)
		r := run("get", "k")
		require.Equal(t, cli.ExitMisuse, r.status)
		require.Contains(t, r.err, want)
	}
	t.Setenv("LEDGERKV_OTHER", "x\r")
	require.Contains(t, run("ledger", "verify", t.TempDir()).err, "the variable LEDGERKV_OTHER may be the cause: found CARRIAGE RETURN")
}

func TestCheckRefusesTheLimitsThatAStartRefuses(t *testing.T) {
	t.Parallel()
	for setting, reason := range map[string]string{
		`"limits": {"cache_bytes": 10}`: "CacheBytes",
		`"timings": {"lease": "10s"}`:   "LeaseDuration",
		`"etcd": "127.0.0.1:2379", "etcd_max_request_bytes": 4000000,
			"groups": [{"id": 1, "name": "kv", "kind": "kv", "segment_size": 1048576}]`: "segment size",
	} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "config.json"), []byte(`{"id": "n1", `+setting+`}`), 0o600))
		r := runIn("", "server", "--check", "--dir", dir)
		require.NotZero(t, r.status, setting)
		require.Contains(t, r.err, reason)
	}
}

func TestStandardInputCannotBeAppendedTwice(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	for _, command := range [][]string{{"log", "append"}, {"stream", "append", "orders"}} {
		r := run(append(command, "-", "x", "-", "--endpoints", s.endpoints)...)
		require.Equal(t, cli.ExitMisuse, r.status, command)
		require.Contains(t, r.err, "at most one - for standard input")
	}
}
