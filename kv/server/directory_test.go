package server_test

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

// again serves the groups of a node once more, with other options, as after a restart.
func (c *testCluster) again(n *testNode, change func(*server.Options)) (*testNode, *server.Server) {
	c.t.Helper()
	attached, err := kv.Attach(n.node.Group("kv"))
	require.NoError(c.t, err)
	opts := server.Options{Node: n.node, Cluster: "test", Logger: silent, LeaderWait: 50 * time.Millisecond,
		Groups: []server.Group{{ID: 1, Name: "kv", Group: n.node.Group("kv"), Store: attached},
			{ID: 2, Name: "log", Group: n.node.Group("log")}}}
	change(&opts)
	s := newServer(c.t, opts)
	return c.listen(n, s), s
}

// noted is a directory in which a node has noted whether the cluster has users; empty for no note.
func noted(t *testing.T, note string) string {
	dir := t.TempDir()
	if note != "" {
		require.NoError(t, os.WriteFile(filepath.Join(dir, "USERS"), []byte(note), 0o600))
	}
	return dir
}

// TestANodeWithADamagedStoreServesItsLogs unless the cluster had users, of whom it can't know any
// more.
func TestANodeWithADamagedStoreServesItsLogs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		c.leader("log")
		for _, note := range []string{"", "no\n", "yes\n", "rubbish"} {
			n, _ := c.again(c.nodes[0], func(o *server.Options) {
				o.Users, o.Dir = "kv", noted(t, note)
				o.Groups[0] = server.Group{ID: 1, Name: "kv", Err: errors.New("it is damaged")}
			})
			if note == "" || note == "no\n" {
				call[rpc.AppendResult](c, n, "log", rpc.VerbAppend, &rpc.AppendArgs{Body: []byte("x")})
				continue
			}
			answer := refused(c, n, "log", rpc.VerbAppend, &rpc.AppendArgs{})
			require.Equal(t, rpc.CodeUnavailable, answer.Code)
			require.Contains(t, answer.Message, "can't tell what is allowed")
			call[rpc.NodeStatus](c, n, "", rpc.VerbStatus, &rpc.Empty{})
		}
	})
}

// TestWhoHasNotCaughtUpDoesNotLetEverybodyIn: a node that has applied nothing since it was opened
// knows of no users, either.
func TestWhoHasNotCaughtUpDoesNotLetEverybodyIn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		leads, n := c.leader("log")
		at := call[rpc.AppendResult](c, leads, "log", rpc.VerbAppend, &rpc.AppendArgs{Body: []byte("x")})
		require.Eventually(t, func() bool { return uint64(n.node.Group("log").Committed()) >= at.Index }, patience, time.Millisecond)
		for _, other := range c.nodes {
			if other != n { // without them it does not catch up
				other.close(t)
			}
		}
		// While the log still has a leader and the store none, the log is served (servesWithoutStore).
		require.Eventually(t, func() bool { return n.node.Group("log").Role().Leader == "" }, patience, time.Millisecond)
		for _, x := range []struct {
			note       string
			store, log bool // whether they may be read
		}{{"", true, false}, {"no\n", true, true}, {"yes\n", false, false}} {
			n, _ := c.again(n, func(o *server.Options) { o.Dir = noted(t, x.note) })
			served := func(group string, verb rpc.Verb, args, result rpc.Message) bool {
				ctx, cancel := context.WithTimeout(c.context(), 500*time.Millisecond)
				defer cancel()
				return n.conn.Call(ctx, group, verb, args, result) == nil
			}
			require.Equal(t, x.store, served("kv", rpc.VerbRange,
				&rpc.RangeArgs{RangeOptions: model.RangeOptions{Level: model.Local}}, &rpc.RangeResult{}), "%q", x.note)
			require.Equal(t, x.log, served("log", rpc.VerbLogGet, &rpc.LogGetArgs{Index: at.Index}, &rpc.Record{}), "%q", x.note)
			require.False(t, served("kv", rpc.VerbPut, &rpc.PutArgs{Key: []byte("k")}, &rpc.PutResult{}))
			call[rpc.NodeStatus](c, n, "", rpc.VerbStatus, &rpc.Empty{})
		}
	})
}

// TestANodeNotesThatThereAreUsers, for when its store can't say.
func TestANodeNotesThatThereAreUsers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		c.leader("kv")
		dir := t.TempDir()
		n, _ := c.again(c.nodes[0], func(o *server.Options) { o.Dir = dir })
		says := func(want string) {
			require.Eventually(t, func() bool {
				text, err := os.ReadFile(filepath.Join(dir, "USERS"))
				return err == nil && string(text) == want
			}, patience, 10*time.Millisecond)
		}
		says("no\n")
		call[rpc.ChangeAccessResult](c, n, "kv", rpc.VerbChangeAccess,
			toAccess(access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}), tokenOf("root")))
		says("yes\n")
	})
}

// TestUsersAtTheAdminPort: a user's token opens the pages that are for known users.
func TestUsersAtTheAdminPort(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	n := c.nodes[0]
	expired := access.SetToken(access.Token{Hash: access.HashToken("old"), User: "root", Expires: time.Now().Add(-time.Hour)})
	call[rpc.ChangeAccessResult](c, n, "kv", rpc.VerbChangeAccess,
		toAccess(access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}), tokenOf("root"), expired))
	a := newAuthority(t)
	opts := server.Options{Node: n.node, Groups: []server.Group{{ID: 1, Name: "kv", Group: n.node.Group("kv")}},
		Users: "kv", TLS: a.node("n1"),
		AdminAccess: server.AdminAccess{Metrics: server.AccessIdentity}}
	at := "https://" + adminPort(t, opts) + "/metrics"
	visitor := a.visitor("")
	code, body := get(t, visitor, at, "root")
	require.Equal(t, http.StatusOK, code, body)
	for token, says := range map[string]string{"": "or a token", "wrong": "the token is not known here", "old": "has expired on"} {
		code, body = get(t, visitor, at, token)
		require.Equal(t, http.StatusUnauthorized, code, body)
		require.Contains(t, body, says)
	}
}
