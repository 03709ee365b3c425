package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/access"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	kvaccess "github.com/ledgerkv/ledgerkv/kv/access"
)

// closed starts a single-node cluster with authentication, and returns a session of the user root.
func closed(t *testing.T, more ...string) (s session) {
	t.Helper()
	s = oneNode(t)
	r := s.run(append([]string{"user", "add", "root=admin"}, more...)...)
	require.Zero(t, r.status, r.err)
	require.Contains(t, r.err, "Authentication is now enabled")
	s.flags = []string{"--token", strings.TrimSpace(r.out)}
	return s
}

// as is the cluster for another user, with a new token.
func (s session) as(user string, more ...string) session {
	s.t.Helper()
	token := strings.TrimSpace(s.good(append([]string{"token", "create", user}, more...)...))
	require.NotContains(s.t, token, "\n", "standard output has the token alone")
	s.flags = []string{"--token", token}
	return s
}

func (s session) refused(status int, says string, args ...string) {
	s.t.Helper()
	r := s.run(args...)
	require.Equal(s.t, status, r.status, "%v: %s", args, r.err)
	require.Contains(s.t, r.err, says)
	_, rest, _ := strings.Cut(r.err, "\n")
	require.True(s.t, rest == "" || strings.HasSuffix(rest, "--help\n"), "one line: %s", r.err)
}

func TestTheFirstUserNeedsEveryMemberOrForce(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	o.startCluster(3)
	o.stopNode(3)
	o.refused(cli.ExitFailed, "[n3] can't be reached", "user", "add", "root=admin")
	r := o.run("user", "add", "root=admin", "--force")
	require.Zero(t, r.status, r.err)
	require.Contains(t, r.err, "but perhaps not on n3")

	root, err := client.Open(client.Options{Endpoints: []string{o.port(1, 1)}, Token: strings.TrimSpace(r.out)})
	require.NoError(t, err)
	defer root.Close()
	_, err = root.ChangeAccess(patient(t), 0, kvaccess.DisableAuth()) // The user stays, as after etcd's "auth disable".
	require.NoError(t, err)
	o.refused(cli.ExitFailed, "[n3] can't be reached", "auth", "enable")
	r = o.run("auth", "enable", "--force")
	require.Zero(t, r.status, r.err)
	require.Contains(t, r.out+r.err, "but perhaps not on n3")
}

func TestUserVerbs(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	require.Equal(t, "no users: authentication is disabled, so every client may do everything\n", s.good("user", "list"))
	s.refused(cli.ExitFailed, "one of the first users must be an administrator", "user", "add", "alice")
	s.good("role", "set", "orders", "read,write kv:topics/*")
	s.refused(cli.ExitNotFound, `there is no role "order"; create it first`, "user", "add", "root=admin", "alice=order")
	r := s.run("user", "add", "root=admin", "alice=orders", "-o", "json")
	require.Zero(t, r.status, r.err)
	var added access.AddedJSON
	require.NoError(t, json.Unmarshal([]byte(r.out), &added))
	require.Equal(t, []string{"root", "alice"}, added.Users)
	require.Equal(t, "root", added.Token.User)
	s.refused(cli.ExitFailed, "this cluster has users: present a client certificate or a token", "get", "topics/a")

	s.flags = []string{"--token", added.Token.Token}
	alice := s.as("alice")
	alice.good("put", "topics/a", "1")
	alice.refused(cli.ExitFailed, `the user alice may not write "other" in the group kv`, "put", "other", "1")
	alice.refused(cli.ExitFailed, "may not administrate", "user", "list")
	require.Equal(t, "USER   ROLES   TOKENS\nalice  orders  1\nroot   admin   1\n", s.good("user", "list"))
	s.refused(cli.ExitFailed, "alice is a user already", "user", "add", "alice")
	s.good("user", "withdraw", "alice", "orders")
	alice.refused(cli.ExitFailed, "the user alice may not read", "get", "topics/a")
	s.good("user", "grant", "alice", "admin")
	alice.good("user", "list")
	s.refused(cli.ExitNotFound, `there is no user "bob"`, "user", "grant", "bob", "admin")
	s.refused(cli.ExitNotFound, `does not have the role "orders"`, "user", "withdraw", "alice", "orders")

	s.good("user", "add", "bob=admin")
	s.refused(cli.ExitFailed, "no administrator would have a token, so rights could no longer be changed; create one first: ",
		"user", "remove", "root", "alice")
	s.refused(cli.ExitFailed, "pass --open to confirm that", "user", "remove", "root", "alice", "bob")
	s.good("user", "remove", "root", "alice", "bob", "--open")
	s.flags = nil
	require.Equal(t, "1", s.good("get", "topics/a"))
}

// TestAdministratorsAtTheSameTime: what one changes does not undo what the other does.
func TestAdministratorsAtTheSameTime(t *testing.T) {
	t.Parallel()
	s := closed(t)
	var all sync.WaitGroup
	for i := range 8 {
		all.Go(func() {
			r := s.run("role", "set", "r", "read kv", "--add")
			if r.status == cli.ExitNotFound { // it has not been created yet
				r = s.run("user", "add", fmt.Sprintf("u%d", i))
			}
			if r.status != cli.ExitDone {
				t.Error(r.err)
			}
		})
	}
	all.Wait()
	require.Equal(t, 8, strings.Count(s.good("user", "list"), "u"))
}

func TestRoleVerbs(t *testing.T) {
	t.Parallel()
	s := closed(t)
	s.good("role", "set", "orders", "read,write kv:topics/*")
	s.good("role", "set", "orders", "--add", "lease kv", "read *", "read,write kv:topics/*")
	require.Equal(t, "ROLE    RULE\nadmin   admin *\norders  read,write kv:topics/*\n        lease kv\n        read *\n",
		s.good("role", "list"))
	s.good("role", "set", "orders", "--drop", "read *")
	s.refused(cli.ExitNotFound, `does not have the rule "read *"`, "role", "set", "orders", "--drop", "read *")
	s.refused(cli.ExitNotFound, `does not have the rule "read gone"`, "role", "set", "orders", "--drop", "read gone")
	s.refused(cli.ExitNotFound, `there is no role "order"`, "role", "set", "order", "--add", "read *")
	s.refused(cli.ExitMisuse, "put both in quotes together: 'read kv:a'", "role", "set", "orders", "read", "kv:a")
	s.refused(cli.ExitFailed, `expected one of the groups kv, log, or * for all, found "logs"`, "role", "set", "orders", "read logs")
	s.refused(cli.ExitFailed, "admin is always there", "role", "set", "admin", "read *")
	var printed struct{ Roles []access.RoleJSON }
	require.NoError(t, json.Unmarshal([]byte(s.good("role", "list", "-o", "json")), &printed))
	rule := printed.Roles[1].Rules[0]
	require.Equal(t, []any{"read,write kv:topics/*", []string{"read", "write"}, "kv", "topics/", "topics0"},
		[]any{rule.Rule, rule.Rights, rule.Group, *rule.From, *rule.To})
	s.good("user", "add", "alice=orders")
	s.refused(cli.ExitFailed, "alice has the role; revoke it first", "role", "remove", "orders")
	s.good("user", "withdraw", "alice", "orders")
	s.refused(cli.ExitFailed, "the role admin is built in", "role", "remove", "admin")
	s.good("role", "remove", "orders")
	s.refused(cli.ExitNotFound, `there is no role "orders"`, "role", "remove", "orders")
}

func TestTokenVerbs(t *testing.T) {
	t.Parallel()
	s := closed(t)
	s.good("user", "add", "alice=admin")
	alice, brief := s.as("alice", "--expires", "90d"), s.as("alice", "--expires", "1s")
	var printed struct{ Tokens []access.TokenJSON }
	require.NoError(t, json.Unmarshal([]byte(s.good("token", "list", "alice", "-o", "json")), &printed))
	require.Len(t, printed.Tokens, 2)
	eventually(t, "a token expires", func() bool { return strings.Contains(brief.run("get", "k").err, "has expired on") })
	require.Contains(t, s.good("token", "list"), "(expired)")
	s.refused(cli.ExitMisuse, "expected a time such as 90d", "token", "create", "alice", "--expires", "90x")
	s.refused(cli.ExitNotFound, `there is no user "bob"`, "token", "create", "bob")
	s.refused(cli.ExitNotFound, "there is no token 00000000", "token", "revoke", "00000000")
	for _, token := range printed.Tokens {
		s.good("token", "revoke", token.ID)
	}
	alice.refused(cli.ExitFailed, "the token is not known here, or was revoked", "get", "k")
	s.refused(cli.ExitFailed, "no administrator would have a token", "token", "revoke", s.flags[1])
}

func TestQuotaVerbs(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	s.good("put", "a/1", "12345")
	require.Equal(t, "PREFIX  BYTES       KEYS    REQUESTS/S PER NODE\na/      8 of 1 KiB  1 of 2  -\n",
		s.good("quota", "set", "a/", "--bytes", "1KiB", "--keys", "2"))
	require.Zero(t, s.runIn(strings.Repeat("x", 1000), "put", "a/1", "-").status)
	s.refused(cli.ExitFailed, `expected at most 1024 bytes below "a/"`, "put", "a/2", strings.Repeat("x", 100))
	s.good("quota", "set", "a/", "--bytes", "0", "--rate", "5000")
	s.good("put", "a/2", strings.Repeat("x", 100))
	s.refused(cli.ExitFailed, `expected at most 2 keys below "a/"`, "put", "a/3", "")
	s.good("quota", "set", "--all", "--bytes", "1.5GB")
	require.JSONEq(t, `{"quotas": [{"prefix": "", "bytes": 1106, "max_bytes": 1500000000, "keys": 2, "max_keys": 0, "rate": 0},
		{"prefix": "a/", "bytes": 1106, "max_bytes": 0, "keys": 2, "max_keys": 2, "rate": 5000}]}`, s.good("quota", "list", "-o", "json"))
	s.good("quota", "remove", "a/")
	s.good("quota", "remove", "--all")
	require.Equal(t, "PREFIX  BYTES  KEYS  REQUESTS/S PER NODE\n", s.good("quota", "list"))
	s.refused(cli.ExitNotFound, `there is no quota for "a/"`, "quota", "remove", "a/")
	for _, args := range [][]string{
		{"quota", "set", "a/"}, {"quota", "set", "--keys", "1"},
		{"quota", "set", "a/", "--all", "--keys", "1"}, {"quota", "set", "a/", "--bytes", "much"},
	} {
		require.Equal(t, cli.ExitMisuse, s.run(args...).status, args)
	}
}

func TestQuotasOfUsers(t *testing.T) {
	t.Parallel()
	s := closed(t)
	s.good("role", "set", "all", "read,write,lease kv")
	s.good("user", "add", "alice=all")
	s.good("quota", "set", "--user", "alice", "--leases", "1", "--watches", "20")
	require.Regexp(t, `\nalice +1 +- +64 KiB\n$`, s.good("quota", "set", "--user", "alice", "--watches", "0", "--write-rate", "64KiB"))
	require.JSONEq(t, `{"quotas": [], "user_quotas": [{"user": "alice", "max_leases": 1, "max_watches": 0, "write_rate": 65536}]}`,
		s.good("quota", "list", "-o", "json"))
	s.good("quota", "remove", "--user", "alice")
	s.refused(cli.ExitNotFound, `there is no quota for the user "alice"`, "quota", "remove", "--user", "alice")
	s.refused(cli.ExitNotFound, `there is no user "bob"`, "quota", "set", "--user", "bob", "--leases", "1")
	for _, args := range []string{"a/ --leases 1", "--user alice --keys 1", "--user alice", "a/ --user alice --leases 1",
		"--user alice --leases 4294967296"} {
		require.Equal(t, cli.ExitMisuse, s.run(strings.Fields("quota set "+args)...).status, args)
	}
}

// TestWhoIsNotLetIn learns why at once, on one line, and what to do.
func TestWhoIsNotLetIn(t *testing.T) {
	t.Parallel()
	base, dir := freeBase(t), t.TempDir()
	file := func(name string) string { return filepath.Join(dir, name) }
	for _, args := range [][]string{
		{"cert", "ca"}, {"cert", "node", "n1", "127.0.0.1"}, {"cert", "client", "alice"},
		{"cert", "client", "bob"},
	} {
		require.Zero(t, run(append(args, "--dir", file("ours"))...).status)
	}
	for _, args := range [][]string{{"cert", "ca"}, {"cert", "client", "alice"}} {
		require.Zero(t, run(append(args, "--dir", file("theirs"))...).status)
	}
	start(t, alone(file("n1"), base, "--tls-cert", file("ours/n1.crt"),
		"--tls-key", file("ours/n1.key"), "--tls-ca", file("ours/ca.crt"))...).line(t, "n1 pid=")
	s := newSession(t, base, 1)
	with := func(authority, client string) session {
		s := s
		s.flags = []string{"--tls-ca", file(authority + "/ca.crt")}
		if client != "" {
			s.flags = append(s.flags, "--tls-cert", file(client+".crt"), "--tls-key", file(client+".key"))
		}
		return s
	}
	alice := with("ours", "ours/alice")
	r := alice.run("user", "add", "alice=admin")
	require.Zero(t, r.status, r.err)
	require.Empty(t, r.out, "she needs no token")
	require.Contains(t, r.err, "alice is authenticated by the certificate "+file("ours/alice.crt"))
	alice.good("put", "k", "v")

	s.refused(cli.ExitFailed, "this port accepts only TLS connections", "get", "k")
	with("ours", "").refused(cli.ExitFailed, "certificate required: pass your certificate with --tls-cert and --tls-key", "get", "k")
	with("ours", "theirs/alice").refused(cli.ExitFailed, "was it issued by this cluster's certificate authority?", "get", "k")
	with("theirs", "ours/alice").refused(cli.ExitFailed,
		"the node's certificate is not from the authority in "+file("theirs/ca.crt"), "status")
	with("ours", "ours/bob").refused(cli.ExitFailed, `there is no user "bob", which the certificate names`, "status")
	elsewhere := alice
	elsewhere.endpoints = strings.ReplaceAll(s.endpoints, "127.0.0.1", "localhost")
	elsewhere.refused(cli.ExitFailed, "the node's certificate is for 127.0.0.1, and this command connects to localhost", "get", "k")
	alice.flags = append(alice.flags, "--token", "wrong")
	alice.refused(cli.ExitFailed, "the token is not known here", "get", "k")
	require.NoError(t, os.Remove(file("ours/alice.key")))
	alice.refused(cli.ExitFailed, "no such file", "get", "k")

	authority, err := (&access.Certificates{Dir: file("ours")}).Authority()
	require.NoError(t, err)
	old, err := authority.Client("alice", -time.Minute)
	require.NoError(t, err)
	require.NoError(t, (&access.Certificates{Dir: file("ours")}).Save("old", old))
	with("ours", "ours/old").refused(cli.ExitFailed, "the certificate in "+file("ours/old.crt")+" has expired on", "get", "k")
}

func TestAQuotaEndsWithItsLastLimit(t *testing.T) {
	t.Parallel()
	s := closed(t)
	require.Contains(t, s.good("quota", "set", "a/", "--keys", "1"), "a/")
	require.NotContains(t, s.good("quota", "set", "a/", "--keys", "0"), "a/")
	require.Contains(t, s.good("quota", "set", "--user", "root", "--leases", "1"), "root")
	require.NotContains(t, s.good("quota", "set", "--user", "root", "--leases", "0"), "root")
}

func TestAccessVerbsTakeAStoreAndPrintJSON(t *testing.T) {
	t.Parallel()
	dir, base := t.TempDir(), freeBase(t)
	start(t, alone(dir, base, "--engine", "btree", "--groups", "1:main:kv")...)
	s := newSession(t, base, 1)
	s.flags = []string{"--token", strings.TrimSpace(s.good("user", "add", "root=admin", "--group", "main"))}
	object := func(line string) map[string]any {
		return decode[map[string]any](t, s.good(strings.Fields(line+" --group main -o json")...))
	}
	object("user add alice")
	for _, line := range []string{
		"auth enable", "role set readers read", "user grant alice readers", "user withdraw alice readers",
		"role remove readers", fmt.Sprint("token revoke ", object("token create alice")["id"]), "user remove alice",
	} {
		require.Equal(t, map[string]any{"done": true}, object(line), line)
	}
	require.Len(t, object("user list")["users"], 1)
	require.Len(t, object("quota set a/ --keys 2")["quotas"], 1)
	require.Empty(t, object("quota remove a/")["quotas"])

	recovered := succeed(t, "user", "recover", "bob", "--dir", dir, "--timeout", patience.String(), "-o", "json")
	s.flags = []string{"--token", decode[struct{ Token string }](t, recovered).Token}
	require.Len(t, object("user list")["users"], 2)
}

func TestRecoveringAUserEndsAtTheTimeout(t *testing.T) {
	t.Parallel()
	m := &members{session: session{t: t}, dir: t.TempDir(), base: freeBase(t)}
	m.server(1, "n1", m.initial()...).line(t, "n1 pid=") // It has no quorum.
	r := run("user", "recover", "root", "--dir", filepath.Join(m.dir, "n1"), "--timeout", "10ms")
	require.Contains(t, r.err, "has not applied the request within 10ms")
}
