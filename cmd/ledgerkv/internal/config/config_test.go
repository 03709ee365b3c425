package config_test

import (
	"encoding/binary"
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

// load writes a configuration and reads it.
func load(t *testing.T, text string) (config.Config, error) {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(config.Path(dir), []byte(text), 0o644))
	return config.Load(dir)
}

const whole = `{
  "id": "n1", "cluster": "c", "client": "a:1", "peer": "a:2", "admin": "a:3",
  "peers": [{"id": "n1", "peer": "a:2", "client": "a:1", "admin": "a:3"}, {"id": "n2", "peer": "b:2"}],
  "engine": "btree",
  "groups": [{"id": 1, "name": "kv", "kind": "kv", "segment_size": 1048576, "image_every_bytes": 7, "image_every_entries": 8},
             {"id": 2, "name": "log", "kind": "log", "keep_bytes": 9, "keep_for": "24h"}],
  "timings": {"tick": "5ms", "heartbeat": "50ms", "election": "1s", "commit": "4s", "lease": "300ms"},
  "limits": {"cache_bytes": 1048576, "image_bytes_per_second": 65536, "scrub_bytes_per_second": 0},
  "admin_access": {"profiles": "off", "metrics": "open"},
  "log_level": "debug"
}`

func TestLoadAndSave(t *testing.T) {
	t.Parallel()
	c, err := load(t, whole)
	require.NoError(t, err)
	require.Equal(t, config.Config{ID: "n1", Cluster: "c", Client: "a:1", Peer: "a:2", Admin: "a:3",
		Peers:  []config.Peer{{ID: "n1", Peer: "a:2", Client: "a:1", Admin: "a:3"}, {ID: "n2", Peer: "b:2"}},
		Engine: kv.BTree,
		Groups: []config.Group{{ID: 1, Name: "kv", Kind: "kv", SegmentSize: 1 << 20, SnapshotBytes: 7, SnapshotCount: 8},
			{ID: 2, Name: "log", Kind: "log", KeepBytes: 9, KeepFor: config.Duration(24 * time.Hour)}},
		Timings: config.Timings{
			Tick:      config.Duration(5 * time.Millisecond),
			Heartbeat: config.Duration(50 * time.Millisecond),
			Election:  config.Duration(time.Second),
			Commit:    config.Duration(4 * time.Second),
			Lease:     config.Duration(300 * time.Millisecond),
		},
		Limits:      config.Limits{CacheBytes: 1 << 20, SnapshotBytesPerSecond: 1 << 16, ScrubBytesPerSecond: new(int64)},
		LogLevel:    "debug",
		AdminAccess: server.AdminAccess{Profiles: server.AccessOff, Metrics: server.AccessOpen}}, c)
	dir := filepath.Join(t.TempDir(), "new", "n1")
	require.NoError(t, c.Save(dir))
	again, err := config.Load(dir)
	require.NoError(t, err)
	require.Equal(t, c, again)
	require.NoError(t, c.Save(dir), "over the old one")
	_, err = config.Load(t.TempDir())
	require.ErrorIs(t, err, os.ErrNotExist)
	dir = t.TempDir()
	require.NoError(t, os.Symlink(filepath.Join(dir, "unmounted", "config.json"), config.Path(dir)))
	_, err = config.Load(dir)
	require.ErrorContains(t, err, "which does not exist: is a disk not mounted?")
	require.NotErrorIs(t, err, os.ErrNotExist, "a node must not start with other settings")
	dir = t.TempDir()
	require.NoError(t, os.WriteFile(config.Path(dir)+".txt", []byte("{}"), 0o600))
	_, err = config.Load(dir)
	require.ErrorContains(t, err, "config.json.txt does, probably named by an editor: rename it")
	require.NotErrorIs(t, err, os.ErrNotExist)
}

// TestScrubLimit: nothing, never and a number are three things.
func TestScrubLimit(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int64{
		`{}`: 0, `{"limits": {"scrub_bytes_per_second": 0}}`: -1,
		`{"limits": {"scrub_bytes_per_second": 7}}`: 7,
	} {
		c, err := load(t, text)
		require.NoError(t, err)
		c.SetDefaults()
		require.NoError(t, c.Validate())
		require.Equal(t, want, c.Limits.Scrub(), text)
	}
	c, err := load(t, `{"limits": {"scrub_bytes_per_second": -7}}`)
	require.NoError(t, err)
	c.SetDefaults()
	require.ErrorContains(t, c.Validate(), "scrub_bytes_per_second: expected 0 (never) or more, found -7")
}

func TestLoadIsStrict(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"{\n \"enigne\": \"btree\"}":             `line 2: unknown key "enigne"; did you mean "engine"?`,
		`{"ID": "n1"}`:                           `unknown key "ID"; did you mean "id"?`,
		`{"peers": [{"id":"a"}, {"cleint": 1}]}`: `unknown key "cleint" in peers[1]; did you mean "client"?`,
		`{"timings": {"frob": 1}}`:               `unknown key "frob" in timings; expected one of commit, election, heartbeat, lease, tick`,
		"{\"id\": \"a\",\n\"id\": \"b\"}":        `line 2: the key "id" occurs twice`,
		`{"id": 7}`:                              "line 1: id: expected text, found a number",
		`{"groups": [{"id": "x"}]}`:              "groups[0].id: expected a whole number, 0 or more, found text",
		`{"groups": [{"id": -1}]}`:               "expected a whole number, 0 or more, found the number -1",
		`{"groups": {"id": 1}}`:                  "expected a list, found an object",
		`{"timings": {"tick": "10"}}`:            `timings.tick: expected a time such as 300ms, 1m30s or 7d, found "10"`,
		`{"timings": {"tick": "-10ms"}}`:         "no negative time",
		`{"id": "a"} {"id": "b"}`:                "expected nothing after the closing brace",
		"{\"id\": \"a\",\n}":                     "line 2: expected JSON",
		`{"id": "a"`:                             "found an unexpected end of input",
		``:                                       "line 1: expected a JSON object, found an unexpected end of input: the file is empty",
		`[]`:                                     "line 1: expected an object, found a list",
		`nope`:                                   "line 1: expected JSON",
		"{\n // mine\n}":                         "line 2: expected JSON: found /: JSON has no comments",
		"{\"id\":\u00a0\"a\"}":                   "found NO-BREAK SPACE (U+00A0): write a plain space",
		"{\"id\": “a”}":                          "found “ LEFT DOUBLE QUOTATION MARK (U+201C): write \"",
		`{"groups": [{"id": "1"}]}`:              "expected a whole number, 0 or more, found text",
		`{"groups": [{"keep_bytes": 99999999999999999999}]}`: "found the number 99999999999999999999, which is too large",
		`{"groups": [{"keep_bytes": 1e9}]}`:                  "found the number 1e9",
		"{\"id\": \"M\xfcller\"}":                            "the byte 0xfc is not valid UTF-8",
		"{\"id\": \"a\"}\x00\x00":                            "found NUL",
		`{"timings": {"tick": "5ms\u00a0"}}`:                 `timings.tick: found NO-BREAK SPACE (U+00A0) after "5ms"`,
	} {
		_, err := load(t, text)
		require.ErrorContains(t, err, want, text)
		require.ErrorContains(t, err, "config.json", text)
	}
}

// TestLoadInAnyEncoding: what editors and shells do to a file changes nothing.
func TestLoadInAnyEncoding(t *testing.T) {
	t.Parallel()
	want, err := load(t, whole)
	require.NoError(t, err)
	wide := func(order binary.AppendByteOrder, s string) string {
		var b []byte
		for _, u := range utf16.Encode([]rune(s)) {
			b = order.AppendUint16(b, u)
		}
		return string(b)
	}
	for name, file := range map[string]string{
		"byte-order mark": "\ufeff" + whole, "CR LF": strings.ReplaceAll(whole, "\n", "\r\n"),
		"CR": strings.ReplaceAll(whole, "\n", "\r"), "empty lines": whole + "\n\n\r\n\t ",
		"UTF-16":             wide(binary.LittleEndian, "\ufeff"+whole),
		"UTF-16, big endian": wide(binary.BigEndian, "\ufeff"+whole),
	} {
		got, err := load(t, file)
		require.NoError(t, err, name)
		require.Equal(t, want, got, name)
	}
	_, err = load(t, wide(binary.LittleEndian, whole))
	require.Regexp(t, "line 1: .* is not UTF-8", err)
	file := filepath.Join(t.TempDir(), "config.json")
	require.NoError(t, os.WriteFile(file, []byte(whole), 0o644))
	_, err = config.Load(file)
	require.ErrorContains(t, err, "config.json is a file: expected the directory that holds config.json")
	_, err = load(t, "{\r\r\"frob\": 1}")
	require.ErrorContains(t, err, "line 3: unknown key")
}

func TestDefaults(t *testing.T) {
	t.Parallel()
	var c config.Config
	c.SetDefaults()
	require.NoError(t, c.Validate())
	require.Equal(t, config.Config{ID: "n1", Cluster: "ledgerkv", Client: "127.0.0.1:7411",
		Peer: "127.0.0.1:7412", Admin: "127.0.0.1:7413",
		Engine: kv.Pebble, Groups: config.DefaultGroups(), LogLevel: "info"}, c)
	require.Equal(t, []config.Peer{{ID: "n1", Peer: "127.0.0.1:7412", Client: "127.0.0.1:7411", Admin: "127.0.0.1:7413"}}, c.Members())

	c = config.Config{ID: "n1", Client: "0.0.0.0:9000", Admin: "10.0.0.2:9001"}
	var err error
	c.Peers, err = config.ParsePeers("n0-host-a:40911;n1-host-b:40912")
	require.NoError(t, err)
	c.SetDefaults()
	require.NoError(t, c.Validate())
	require.Equal(t, []config.Peer{{ID: "n0", Peer: "host-a:40911", Client: "host-a:50911", Admin: "host-a:60911"},
		{ID: "n1", Peer: "host-b:40912", Client: "host-b:9000", Admin: "10.0.0.2:9001"}}, c.Members(), "0.0.0.0 is no address to go to")
	require.Equal(t, "0.0.0.0:9000", c.Client)
	require.Equal(t, "host-b:40912", c.Peer)
	require.Equal(t, c.Members()[1], c.Self())
}

// TestSelf: a node that has moved advertises its listen address, regardless of its old entry in
// peers. A node that is reached through another address advertises that one.
func TestSelf(t *testing.T) {
	t.Parallel()
	c := config.Config{
		ID: "n1", Client: "host-e:1", Peer: "host-e:2", Admin: "127.0.0.1:3",
		Peers: []config.Peer{{ID: "n1", Client: "host-a:1", Peer: "host-a:2", Admin: "host-a:3"}},
	}
	require.Equal(t, config.Peer{ID: "n1", Client: "host-e:1", Peer: "host-e:2", Admin: "host-a:3"}, c.Self())
	c.Peers = nil
	require.Equal(t, config.Peer{ID: "n1", Client: "host-e:1", Peer: "host-e:2", Admin: "127.0.0.1:3"}, c.Self())
}

func TestEtcdLimitsHaveRanges(t *testing.T) {
	t.Parallel()
	c := config.Config{EtcdMaxTxnOps: 16384, EtcdMaxRequestBytes: 4186112}
	c.SetDefaults()
	require.NoError(t, c.Validate())
	c.EtcdMaxTxnOps, c.EtcdMaxRequestBytes = 16385, 10<<20
	require.ErrorContains(t, c.Validate(), "etcd_max_txn_ops: expected 1 to 16384, found 16385")
	require.ErrorContains(t, c.Validate(), "etcd_max_request_bytes: expected 1024 to 4186112")
}

func TestValidateReportsEveryFault(t *testing.T) {
	t.Parallel()
	c := config.Config{ID: "n9", Client: "nowhere", Peer: "a:0", Admin: "a:70000", Engine: "paper", LogLevel: "loud",
		AdminAccess: server.AdminAccess{Status: server.AccessIdentity},
		Peers: []config.Peer{
			{ID: "n1", Peer: "a:1", Client: "a:2", Admin: "a:3"},
			{ID: "n1", Peer: "a:1", Client: "b:60000", Admin: "b:9"},
			{ID: "n2", Peer: "c:60000", Client: "c:x"},
		},
		Groups: []config.Group{
			{ID: 1, Name: "a", Kind: "kv", KeepFor: 1, TrimHours: []int{4}},
			{ID: 1, Name: "a", Kind: "heap"},
			{Kind: "log", SnapshotBytes: 1, KeepHistory: 1, TrimHours: []int{24}, TrimAnyAgeFrom: 85},
		}}
	c.SetDefaults()
	err := c.Validate()
	for _, want := range []string{"admin_access.status: identity needs certificates",
		`client: expected host:port, found "nowhere"`, "peer: expected a port from 1",
		"admin: expected a port", `found "paper"`, `found "loud"`,
		"expected this node, n9, among them", `peers[1]: expected an id that no other peer has, found "n1"`,
		"peer of n1: a:1 is the peer of n1 already",
		"client of n2: expected a port", "groups[0]: expected no keep_for", "groups[2]: expected no keep_history",
		"groups[1]: expected an id", "groups[1]: expected a name", `found "heap"`,
		"groups[2]: expected an id", "groups[2]: expected a name", "groups[2]: expected no snapshot settings",
		"groups[0]: expected no trim settings", "groups[2]: trim_hours: expected hours from 0 to 23, found 24",
		"groups[2]: trim_any_age_from: expected a fraction of the disk from 0 to 1, such as 0.85, found 85"} {
		require.ErrorContains(t, err, want)
	}
}

// TestValidateNamesTheCause: what follows from a fault is no fault of its own.
func TestValidateNamesTheCause(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		config config.Config
		want   string
	}{
		{config.Config{ID: "n9", Peers: []config.Peer{{ID: "n1", Peer: "a:1"}}}, "peers: expected this node, n9, among them"},
		{config.Config{Client: "a:1", Peer: "a:1", Admin: "a:2"}, "peer: a:1 is the client address already"},
	} {
		test.config.SetDefaults()
		require.EqualError(t, test.config.Validate(), test.want)
	}
}

func TestFlagsTakeThePlaceOfTheFile(t *testing.T) {
	t.Parallel()
	var f config.Flags
	flags := flag.NewFlagSet("server", flag.ContinueOnError)
	f.Define(flags)
	count := 0
	names := append([]string{"insecure"}, config.Names...)
	flags.VisitAll(func(fl *flag.Flag) { require.Contains(t, names, fl.Name); count++ })
	require.Len(t, names, count)

	before, err := load(t, whole)
	require.NoError(t, err)
	c := before
	require.NoError(t, f.Apply(&c))
	require.Equal(t, before, c, "no flag changes nothing")

	require.NoError(t, flags.Parse([]string{"--id", "n3", "--cluster", "d", "--client", "x:1", "--peer", "x:2",
		"--admin", "x:3", "--engine", "pebble", "--log-level", "warn",
		"--peers", "n3=x:2,n4=y:2", "--clients", "n4=y:9", "--groups", "3:g:log",
		"--tick", "1ms", "--heartbeat", "2ms", "--election", "9ms", "--lease", "8ms",
		"--cache-bytes", "5", "--snapshot-bytes-per-second", "6", "--admin-access", "metrics=off,status=open"}))
	require.NoError(t, f.Apply(&c))
	require.Equal(t, config.Config{ID: "n3", Cluster: "d", Client: "x:1", Peer: "x:2", Admin: "x:3",
		Peers:  []config.Peer{{ID: "n3", Peer: "x:2"}, {ID: "n4", Peer: "y:2", Client: "y:9"}},
		Engine: kv.Pebble, Groups: []config.Group{{ID: 3, Name: "g", Kind: "log"}}, LogLevel: "warn",
		Timings: config.Timings{
			Tick:      config.Duration(time.Millisecond),
			Heartbeat: config.Duration(2 * time.Millisecond),
			Election:  config.Duration(9 * time.Millisecond),
			Commit:    config.Duration(4 * time.Second),
			Lease:     config.Duration(8 * time.Millisecond),
		},
		Limits:      config.Limits{CacheBytes: 5, SnapshotBytesPerSecond: 6, ScrubBytesPerSecond: new(int64)},
		AdminAccess: server.AdminAccess{Profiles: server.AccessOff, Metrics: server.AccessOff, Status: server.AccessOpen}}, c)
	for _, bad := range [][]string{
		{"--peers", "x"}, {"--clients", "y"}, {"--clients", "n1=x:1"},
		{"--peers", "n1=x:1", "--clients", "n2=x:1"}, {"--groups", "z"}, {"--admin-access", "off"},
		{"--admin-access", "probes=off"},
	} {
		var f config.Flags
		flags := flag.NewFlagSet("server", flag.ContinueOnError)
		f.Define(flags)
		require.NoError(t, flags.Parse(bad))
		require.Error(t, f.Apply(&config.Config{}))
	}
}

// TestFalseTakesThePlaceOfTrue: a flag that says false counts, and one that is not given does not.
func TestFalseTakesThePlaceOfTrue(t *testing.T) {
	t.Parallel()
	for given, want := range map[string]bool{
		"": true, "--join=false --tls-accept-plain=false": false, "--join --tls-accept-plain": true,
	} {
		var f config.Flags
		flags := flag.NewFlagSet("server", flag.ContinueOnError)
		f.Define(flags)
		require.NoError(t, flags.Parse(strings.Fields(given)))
		c := config.Config{Join: true, TLS: &config.TLS{Cert: "a", AcceptPlain: true}}
		require.NoError(t, f.Apply(&c))
		require.Equal(t, config.Config{Join: want, TLS: &config.TLS{Cert: "a", AcceptPlain: want}}, c, given)
	}
	var f config.Flags
	flags := flag.NewFlagSet("server", flag.ContinueOnError)
	f.Define(flags)
	require.NoError(t, flags.Parse([]string{"--tls-accept-plain=false"}))
	var c config.Config
	require.NoError(t, f.Apply(&c))
	require.Nil(t, c.TLS, "no TLS is asked for")
}

// TestCertificatesFromTheEnvironment count before the file, and after flags. Those of clients
// don't.
func TestCertificatesFromTheEnvironment(t *testing.T) {
	variable, given := t.TempDir(), t.TempDir()
	for _, name := range []string{"LEDGERKV_SERVER_TLS_CERT", "LEDGERKV_SERVER_TLS_KEY", "LEDGERKV_TLS_CA"} {
		t.Setenv(name, variable)
	}
	var f config.Flags
	flags := flag.NewFlagSet("server", flag.ContinueOnError)
	f.Define(flags)
	require.NoError(t, flags.Parse([]string{"--tls-key", given}))
	c := config.Config{TLS: &config.TLS{Cert: "file", Key: "file", CA: "file"}}
	require.NoError(t, f.Apply(&c))
	require.Equal(t, &config.TLS{Cert: variable, Key: given, CA: "file"}, c.TLS)
}

func TestAVariableForTheBootstrapWaitIsRefused(t *testing.T) {
	var f config.Flags
	f.Define(flag.NewFlagSet("server", flag.ContinueOnError))
	t.Setenv("LEDGERKV_SERVER_BOOTSTRAP_WAIT", "20s")
	require.ErrorContains(t, f.Apply(new(config.Config)), "pass --bootstrap-wait")
}

// FuzzDecode: reading never panics, and what it takes can be written and read again.
func FuzzDecode(f *testing.F) {
	for _, seed := range []string{
		whole, "{}", `{"peers":[[]]}`, `{"timings":{"tick":"1h"}}`, `[[[[`, `{"a":{"b":{}}}`,
		"{\"id\":\"\\ud800\"}",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		c, err := config.DecodeStrict([]byte(text))
		if err != nil {
			return
		}
		b, err := json.Marshal(c)
		require.NoError(t, err)
		again, err := config.DecodeStrict(b)
		require.NoError(t, err)
		require.Equal(t, c.ID, again.ID)
	})
}

func TestYAMLIsCalledYAML(t *testing.T) {
	t.Parallel()
	const settings = "name: 'default'\ndata-dir:\nlisten-client-urls: http://localhost:2379\n"
	for _, start := range []string{
		"", "\n", "# etcd\n\n  # M\u00fcller\n", "---\n", "# etcd\n---\n", "%YAML 1.2\n---\n", "\"debug\": true\n",
	} {
		file := start + settings
		wide := []byte{0xff, 0xfe}
		for _, u := range utf16.Encode([]rune(file)) {
			wide = binary.LittleEndian.AppendUint16(wide, u)
		}
		for _, variant := range []string{
			file, "\ufeff" + file, strings.ReplaceAll(file, "\n", "\r\n"), strings.ReplaceAll(file, "\n", "\r"),
			string(wide),
		} {
			_, err := load(t, variant)
			require.ErrorContains(t, err, "config.json: expected JSON, found YAML: write the settings", "%q", variant)
		}
	}
	for _, file := range []string{"# note: mine\n{}", "// note: mine\n{}", "{\n# note: mine\n}", "# note: mine"} {
		_, err := load(t, file)
		require.ErrorContains(t, err, "JSON has no comments", file)
	}
}
