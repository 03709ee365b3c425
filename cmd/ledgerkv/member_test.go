package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cluster"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
)

// members is a cluster of processes whose members change.
type members struct {
	// program is what the nodes run; empty: this one.
	program string
	session
	dir  string
	base int
	// election is the nodes' election timeout; 0 means the default.
	election time.Duration
}

// port is the address of a port of a node: 1 for clients, 2 for peers, 3 for the admin.
func (m *members) port(node, which int) string {
	return fmt.Sprintf("127.0.0.1:%d", m.base+5*(node-1)+which)
}

func (m *members) name(node int) string { return fmt.Sprintf("n%d", node) }

// longElection is an election timeout for tests that expect leadership to move only when they move
// it, and no write to have an unknown outcome. A busy machine can stall a leader for the default one.
const longElection = 2 * time.Second

// server starts a node with a directory of its own.
func (m *members) server(node int, dir string, more ...string) *proc {
	if m.election > 0 {
		timings := fmt.Appendf(nil, `{"timings": {"election": %q}}`, m.election)
		require.NoError(m.t, os.MkdirAll(filepath.Join(m.dir, dir), 0o700))
		require.NoError(m.t, os.WriteFile(filepath.Join(m.dir, dir, "config.json"), timings, 0o600))
	}
	program := m.program
	if program == "" {
		program = os.Args[0]
	}
	return startCommand(m.t, exec.Command(program, append([]string{"server", "--dir", filepath.Join(m.dir, dir),
		"--id", m.name(node), "--engine", "btree",
		"--client", m.port(node, 1), "--peer", m.port(node, 2), "--admin", m.port(node, 3)}, more...)...))
}

// awaitJoiner starts a node with --join and waits until it listens. An invitation waits only briefly.
func (m *members) awaitJoiner(node int, dir string) {
	m.t.Helper()
	m.server(node, dir, "--join").line(m.t, m.name(node)+" is in no group yet")
}

// initial are the flags of the nodes with which the cluster begins.
func (m *members) initial() []string {
	var peers, clients []string
	for i := 1; i <= 3; i++ {
		peers, clients = append(peers, m.name(i)+"="+m.port(i, 2)), append(clients, m.name(i)+"="+m.port(i, 1))
	}
	return []string{"--peers", strings.Join(peers, ","), "--clients", strings.Join(clients, ",")}
}

func newMembers(t *testing.T) (*members, map[int]*proc) { return newMembersOf(t, "") }

// newMembersOf starts the nodes with another program.
func newMembersOf(t *testing.T, program string) (*members, map[int]*proc) {
	m := &members{session: session{t: t}, dir: t.TempDir(), base: freeBase(t), program: program, election: longElection}
	var endpoints []string
	for i := 1; i <= 4; i++ {
		endpoints = append(endpoints, m.port(i, 1))
	}
	m.endpoints = strings.Join(endpoints, ",")
	nodes := map[int]*proc{}
	for i := 1; i <= 3; i++ {
		nodes[i] = m.server(i, m.name(i), m.initial()...)
	}
	m.good("put", "k", "v")
	return m, nodes
}

// list is what member list says of a group.
func (m *members) list(group string) cluster.MembershipJSON {
	m.t.Helper()
	var all struct{ Groups []cluster.MembershipJSON }
	require.NoError(m.t, json.Unmarshal([]byte(m.good("member", "list", "-o", "json", "--group", group)), &all))
	require.Len(m.t, all.Groups, 1)
	return all.Groups[0]
}

// roles are the members of a group with what they are.
func (m *members) roles(group string) (roles []string) {
	m.t.Helper()
	for _, x := range m.list(group).Members {
		roles = append(roles, x.ID+" "+x.Role)
	}
	return roles
}

// writePause returns the pause between the writes of a writer that runs for seconds. The long tier
// and an upgrade from a release run under full load.
func writePause() time.Duration {
	if tier.Long || *released != "" {
		return 0
	}
	return 40 * time.Millisecond
}

// writer writes until it is told to stop, and reports the first error on the channel.
func (m *members) writer(ctx context.Context, c *client.Client, pause time.Duration) <-chan error {
	failed := make(chan error, 1)
	go func() {
		defer close(failed)
		for i := 0; ctx.Err() == nil; i++ {
			if _, err := c.Put(context.Background(), fmt.Appendf(nil, "w%d", i%100), fmt.Append(nil, i)); err != nil {
				failed <- err
				return
			}
			time.Sleep(pause)
		}
	}()
	return failed
}

// TestANodeThatLostItsDirectoryIsReplaced: by one command, under writes, which see nothing of it.
// Then the leader goes, and another is preferred.
func TestANodeThatLostItsDirectoryIsReplaced(t *testing.T) {
	t.Parallel()
	m, nodes := newMembers(t)
	c, err := client.Open(client.Options{Endpoints: strings.Split(m.endpoints, ",")})
	require.NoError(t, err)
	defer c.Close()
	m.good("transfer", "--to", "n1")
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	failed := m.writer(ctx, c, writePause())

	nodes[2].signal(t, syscall.SIGKILL)
	<-nodes[2].done
	require.NoError(t, os.RemoveAll(filepath.Join(m.dir, "n2")))
	r := m.run("member", "replace", "n2", "n4="+m.port(4, 2))
	require.Equal(t, cli.ExitFailed, r.status, r.out)
	require.Contains(t, r.err, "was it started with ledgerkv server --join, and is that its peer port?")
	joiner := m.server(4, "n4", "--join")
	require.Contains(t, joiner.line(t, "n4 is in no group yet; add it, with --endpoints of the cluster: "),
		" member add n4="+m.port(4, 2))
	out := m.good("member", "replace", "n2", "n4="+m.port(4, 2))
	require.Contains(t, out, "kv: n4 has replaced n2\n")
	require.Contains(t, out, "log: n4 has replaced n2\n")
	for _, group := range []string{"kv", "log"} {
		require.Equal(t, []string{"n1 voter", "n3 voter", "n4 voter"}, m.roles(group))
	}
	require.Equal(t, "kv: n4 has replaced n2\nlog: n4 has replaced n2\n",
		m.good("member", "replace", "n2", "n4="+m.port(4, 2)), "again, it does nothing")
	require.NotEqual(t, uint64(0), m.list("kv").Index)

	wiped := m.server(2, "n2 again", m.initial()...)
	wiped.logged(t, "choose a new id")
	wiped.signal(t, syscall.SIGKILL)
	<-wiped.done
	m.awaitJoiner(2, "n2 once more")
	r = m.run("member", "add", "n2="+m.port(2, 2))
	require.Equal(t, cli.ExitFailed, r.status, r.out)
	require.Contains(t, r.err, "choose a new id")

	stop()
	require.NoError(t, <-failed, "the writer has seen nothing")
	m.sameState(c, 1, 3, 4)
	m.leaderGoes(c)
}

// sameState compares the states of nodes.
func (m *members) sameState(c *client.Client, nodes ...int) {
	m.t.Helper()
	revision, err := c.Put(context.Background(), []byte("last"), nil)
	require.NoError(m.t, err)
	hashes := map[string]bool{}
	for _, n := range nodes {
		m.good("get", "last", "--nearest", "--at-least", fmt.Sprint(revision), "--endpoints", m.port(n, 1))
		h, err := c.HashAt(context.Background(), m.port(n, 1), revision)
		require.NoError(m.t, err)
		hashes[string(h.Hash)] = true
	}
	require.Len(m.t, hashes, 1)
}

// leaderGoes removes the leader; of the two that are left priorities choose one, and it stays.
func (m *members) leaderGoes(c *client.Client) {
	t := m.t
	m.good("transfer", "--to", "n1")
	m.good("member", "remove", "n1")
	require.Equal(t, cli.ExitNotFound, m.run("member", "remove", "n1").status, "it is gone")
	for _, group := range []string{"kv", "log"} {
		require.Equal(t, []string{"n3 voter", "n4 voter"}, m.roles(group))
	}
	m.good("put", "after", "n1")
	from, to := "n3", "n4"
	if m.list("kv").Leader == "n4" {
		from, to = to, from
	}
	require.Contains(t, m.good("priority", to+"=10", from+"=5"), "kv: the priorities are set: "+to+"=10 "+from+"=5\n")
	// A disk stall moves leadership for a while. Priorities alone must leave it stable.
	eventually(t, to+" leads, and writes don't change that", func() bool {
		before := m.list("kv")
		for i := range 50 {
			if _, err := c.Put(context.Background(), []byte("k"), fmt.Append(nil, i)); err != nil {
				return false
			}
		}
		after := m.list("kv")
		return before.Leader == to && after.Leader == to && before.Term == after.Term
	})
	m.sameState(c, 3, 4)
}

// TestRemovingTheWrongMemberIsRefused: with n3 dead, n2 is needed in the log group, but not in the
// store, where n3 has no vote. No group is changed.
func TestRemovingTheWrongMemberIsRefused(t *testing.T) {
	t.Parallel()
	m, nodes := newMembers(t)
	m.good("member", "demote", "n3", "--group", "kv")
	m.good("transfer", "--to", "n1")
	nodes[3].signal(t, syscall.SIGKILL)
	<-nodes[3].done

	r := m.run("member", "remove", "n2")
	require.Equal(t, cli.ExitFailed, r.status, r.out)
	for _, want := range []string{"group log", "no answer from n3", "--force", "no group was changed"} {
		require.Contains(t, r.err, want)
	}
	require.Contains(t, m.run("member", "demote", "n2", "--group", "log").err, "no answer from n3")
	require.Equal(t, []string{"n1 voter", "n2 voter", "n3 learner"}, m.roles("kv"))
	m.good("log", "append", "still writable")

	timeout := 150 * time.Millisecond
	eventually(t, "the forced change is in the log", func() bool {
		timeout *= 2 // It can't commit yet, so the command ends only with its timeout.
		m.run("member", "demote", "n2", "--group", "log", "--force", "--timeout", timeout.String())
		return slices.ContainsFunc(m.nodes(), func(n cluster.NodeJSON) bool {
			return n.ID == "n1" && n.Groups[1].Last > n.Groups[1].Commit
		})
	})
	m.server(3, "n3", m.initial()...)
	eventually(t, "the forced change is committed", func() bool {
		return slices.Equal([]string{"n1 voter", "n2 learner", "n3 voter"}, m.roles("log"))
	})
}

// TestMembersGrowAndShrink: the other verbs, and what they refuse.
func TestMembersGrowAndShrink(t *testing.T) {
	t.Parallel()
	m := &members{session: session{t: t}, dir: t.TempDir(), base: freeBase(t), election: longElection}
	m.endpoints = m.port(1, 1)
	m.server(1, "n1", "--peers", "n1="+m.port(1, 2))
	m.good("put", "k", "v")
	for _, verb := range [][]string{{"member", "demote", "n1"}, {"member", "remove", "n1"}} {
		r := m.run(append(slices.Clone(verb), "--group", "kv")...)
		require.Equal(t, cli.ExitFailed, r.status, "%v: %s", verb, r.out)
		require.Contains(t, r.err, "without a voter", verb)
	}
	for _, verb := range [][]string{{"member", "promote", "n9"}, {"member", "demote", "n9"},
		{"member", "remove", "n9"}, {"member", "address", "n9=a:1"}, {"priority", "n9=1"},
		{"member", "replace", "n9", "n8=a:1"}} {
		r := m.run(verb...)
		require.Equal(t, cli.ExitNotFound, r.status, "%v: %s", verb, r.err)
		require.Contains(t, r.err, "member", verb)
	}
	for _, verb := range [][]string{
		{"member", "add", "n2"}, {"member", "replace", "n1", "n1=a:1"}, {"priority", "n1=256"},
		{"priority", "n1=1", "n1=2"}, {"member", "add", "n2=a:1", "--voter", "--no-promote"},
	} {
		require.Equal(t, cli.ExitMisuse, m.run(verb...).status, verb)
	}

	m.awaitJoiner(2, "n2")
	require.Contains(t, m.good("member", "add", "n2="+m.port(2, 2), "--no-promote"), "kv: n2 is a learner\n")
	require.Equal(t, []string{"n1 voter", "n2 learner"}, m.roles("kv"))
	m.good("member", "add", "n2="+m.port(2, 2), "--wait=false")
	m.good("member", "promote", "n2")
	require.Equal(t, []string{"n1 voter", "n2 voter"}, m.roles("log"))
	require.Contains(t, m.run("member", "add", "n2="+m.port(3, 2)).err, "member address n2=")
	eventually(t, "n1 is ready, but no majority", func() bool {
		return strings.Contains(m.run("drain", "n2").err, "--force drains it anyway")
	})
	require.Contains(t, m.good("drain", "n2", "--force", "-o", "json"), `"drained": true`)
	require.Contains(t, m.good("undrain", "n2", "-o", "json"), `"drained": false`)
	m.good("member", "demote", "n2")
	require.JSONEq(t, `{"groups": [{"group": "kv", "done": true}, {"group": "log", "done": true}]}`,
		m.good("member", "demote", "n2", "-o", "json"))
	require.Equal(t, []string{"n1 voter", "n2 learner"}, m.roles("kv"))
	require.Contains(t, m.good("member", "list"), "voter, leads")
	require.Equal(t, "v", m.good("get", "k", "--nearest", "--endpoints", m.port(2, 1)), "a learner reads")
	for port, want := range map[string]string{
		m.port(1, 1): "is the client port of n1: expected the peer port of n2",
		m.port(2, 1): "is the client port of n2",
		m.port(1, 2): "is the peer port of n1",
	} {
		require.Contains(t, m.run("member", "address", "n2="+port).err, want)
	}
	m.good("member", "address", "n2="+m.port(3, 2))
	require.Equal(t, m.port(3, 2), m.list("kv").Members[1].Peer)
	m.good("member", "remove", "n2")
	require.Equal(t, []string{"n1 voter"}, m.roles("kv"))
	require.Equal(t, "v", m.good("get", "k"))
}
