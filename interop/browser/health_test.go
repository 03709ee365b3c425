package browser

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	passwords "github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// command runs a command of the program at a node, and returns its output.
func (s *server) command(t *testing.T, token string, args ...string) string {
	t.Helper()
	cmd := exec.Command(program, args...)
	cmd.Env = append(os.Environ(), "LEDGERKV_ENDPOINTS="+s.client, "LEDGERKV_TOKEN="+token)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	require.NoError(t, err, stderr.String())
	return strings.TrimSpace(string(out))
}

// TestUsersWithoutTLS: an operator signs in at a follower with a password. Then its nodes fail.
func TestUsersWithoutTLS(t *testing.T) {
	c := startCluster(t, 2)
	leads, other := c.leader()
	token := leads.command(t, "", "user", "add", "root=admin")
	const password = "a long enough password"
	db := connect(t, leads, token)
	record := access.Token{User: "root"}
	key := passwords.DeriveKey(password, passwords.SaltOf(record))
	_, err := db.ChangeAccess(t.Context(), 0, access.SetToken(access.Password(record.User, key.Hash(), record.Salt)))
	require.NoError(t, err)
	session, err := coord.NewSession(t.Context(), db, coord.SessionOptions{TTL: time.Hour})
	require.NoError(t, err)
	_, err = coord.NewMutex(session, "billing").Lock(t.Context())
	require.NoError(t, err)

	b := &console{tab: open(t, other.page()+"console/keys", true), node: other}
	b.reloadUntil("keys", "h1", "Sign in")
	b.fill("user", "root")
	b.fill("secret", password)
	b.follow("button", "Sign in")
	b.await("#top", "root")
	b.reloadUntil("locks", "#locks", fmt.Sprint("pid ", os.Getpid()))
	require.NotContains(t, b.text("#locks"), "unknown")
	b.shoot("locks-of-a-follower")
	require.NoError(t, session.Close(t.Context()))

	leads.command(t, token, "group", "create", "acme")
	b.reloadUntil("keys?group=acme", ".empty", "This store is empty")
	leads.command(t, token, "group", "drop", "acme")
	b.reloadUntil("keys?group=acme", ".empty", `The cluster has no store named "acme"`)
	b.shoot("dropped-store")

	b.follow("#top a", "Cluster")
	b.await(".verdict", "all 3 nodes are ready")
	b.await(`[data-group=kv] .leads`, leads.id+" leads")
	require.NotRegexp(t, `no leader|\d entr`, b.text("#nodes, #groups"))
	b.shoot("users")

	leads.kill()
	b.await(".verdict", leads.id+" is unreachable")
	require.NotRegexp(t, `pid|free`, b.text(`[data-node=`+leads.id+`]`))
	b.shoot("users-peer-lost")
	c.start(leads)
	b.await(".verdict", "all 3 nodes are ready")

	other.kill()
	b.await("#lost", "This node has not answered since")
	b.await("#nodes", leads.id)
	require.NotRegexp(t, `ready|leads|up to date|/s|pid`, b.text("main"))
	b.shoot("own-node-lost")
}

// TestMissingTimes: a node has yet to complete a backup. Then it fails while a live page is open.
func TestMissingTimes(t *testing.T) {
	dir := t.TempDir()
	c := startConsole(t, "--archive", dir, "--archive-interval", "1h")
	c.reloadUntil("backups", ".facts", " s ago")
	manifests, err := filepath.Glob(filepath.Join(dir, "manifests", "*"))
	require.NoError(t, err)
	for _, path := range append(manifests, filepath.Join(dir, "latest")) {
		clearTimes(t, path)
	}
	c.visit("backups")
	c.await(".facts", "none is complete yet")
	c.await("#backups", "kv store", "unknown")
	require.NotRegexp(t, `ago|0001-|1970-`, c.text("main"))
	c.shoot("backups-incomplete")

	c.apply(model.Append("orders", []byte("first")))
	c.visit("stream?name=orders")
	require.NotEmpty(t, c.text("#summary"))
	c.node.kill()
	c.await("#state", "This node is unreachable", "Last updated at")
	require.Empty(t, c.text("#summary"))
	c.shoot("live-node-lost")
}

// clearTimes removes the times of the backups from a manifest (docs/internals/format/backups.md).
func clearTimes(t *testing.T, path string) {
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	lines := bytes.SplitAfter(text, []byte("\n"))
	if len(lines) < 3 {
		return // It is a reservation.
	}
	text = regexp.MustCompile(`"until":\d+`).ReplaceAll(bytes.Join(lines[:2], nil), []byte(`"until":0`))
	require.NoError(t, os.WriteFile(path, fmt.Appendf(text, "%x\n", sha256.Sum256(text)), 0o600))
}
