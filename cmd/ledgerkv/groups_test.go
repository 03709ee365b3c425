package main

import (
	"context"
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cluster"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// seeded is a cluster of processes that all have the same settings.
type seeded struct {
	*members
	running map[int]*proc
}

// foundWithSeeds starts the three seeds, and waits until they are ready.
func foundWithSeeds(m *members) seeded {
	m.dir = m.t.TempDir()
	m.endpoints = strings.Join([]string{m.port(1, 1), m.port(2, 1), m.port(3, 1)}, ",")
	s := seeded{m, map[int]*proc{}}
	s.start(1, 2, 3)
	return s
}

// start starts nodes, and waits until they are ready.
func (s seeded) start(nodes ...int) {
	for _, i := range nodes {
		s.launch(i)
	}
	for _, i := range nodes {
		s.awaitProbe(i, http.StatusOK, "")
	}
}

func (s seeded) launch(node int, more ...string) {
	seeds := strings.Join([]string{s.port(1, 2), s.port(2, 2), s.port(3, 2)}, ",")
	more = append(more, "--seeds", seeds, "--allow-join", "--keep-dropped", "1s")
	s.running[node] = s.server(node, s.name(node), more...)
	s.running[node].line(s.t, s.name(node)+" pid=")
}

func (s seeded) awaitProbe(node, status int, says string) {
	s.t.Helper()
	eventually(s.t, "/readyz of "+s.name(node)+" says "+says, func() bool {
		code, text := page(s.t, s.port(node, 3), "/readyz")
		return code == status && strings.Contains(text, says)
	})
}

// wipe kills a node and deletes its directory.
func (s seeded) wipe(node int) {
	s.running[node].signal(s.t, syscall.SIGKILL)
	<-s.running[node].done
	require.NoError(s.t, os.RemoveAll(filepath.Join(s.dir, s.name(node))))
}

// groupList returns the groups by name.
func (s session) groupList() map[string]model.GroupInfo {
	var list struct{ Groups []model.GroupInfo }
	require.NoError(s.t, json.Unmarshal([]byte(s.good("group", "list", "-o", "json")), &list))
	groups := map[string]model.GroupInfo{}
	for _, g := range list.Groups {
		groups[g.Name] = g
	}
	return groups
}

// awaitCatalog waits until this many nodes reach a catalog in which they all vote. It returns their one ID.
func (s session) awaitCatalog(voters int) string {
	s.t.Helper()
	var ids []string
	eventually(s.t, "all nodes have an ID and a catalog", func() bool {
		var status struct{ Nodes []cluster.NodeJSON }
		require.NoError(s.t, json.Unmarshal([]byte(s.good("status", "-o", "json")), &status))
		ids = nil
		for _, n := range status.Nodes {
			if c := n.Cluster; c != nil && c.Unavailable == "" && len(c.CatalogVoters) == voters {
				ids = append(ids, c.ID)
			}
		}
		return len(ids) == voters
	})
	for _, id := range ids {
		require.Len(s.t, id, 32)
		require.Equal(s.t, ids[0], id)
	}
	return ids[0]
}

func TestGroupsAreCreatedMovedAndDropped(t *testing.T) {
	t.Parallel()
	s := foundWithSeeds(&members{session: session{t: t}, base: freeBase(t)})
	require.Equal(t, "created the store orders on n3\n", s.good("group", "create", "orders", "--nodes", "n3"))
	s.good("group", "create", "events", "--log", "--replicas", "3", "--keep-for", "7d")
	s.good("put", "k", "v", "--group", "orders", "--endpoints", s.port(1, 1))
	s.good("log", "append", "--group", "events", "first")
	require.Regexp(t, `\nevents +log +3 +n1,n2,n3 `, s.good("group", "list"))
	s.refused(cli.ExitUnequal, "exists", "group", "create", "orders")
	s.refused(cli.ExitFailed, "found 4", "group", "create", "wide", "--replicas", "4")
	s.refused(cli.ExitMisuse, "found 0", "group", "create", "none", "--replicas", "0")
	s.refused(cli.ExitMisuse, "letters", "group", "create", "../up")
	s.refused(cli.ExitFailed, "--force", "group", "drop", "log")
	s.refused(cli.ExitFailed, "can't be dropped", "group", "drop", "kv")
	s.good("drain", "n3") // A group with one replica has no other leader to wait for.
	s.good("undrain", "n3")
	require.NotContains(t, s.good("transfer", "--to", "n1"), "orders")
	require.Contains(t, s.good("format", "raise"), "orders")
	s.good("priority", "n1=2", "n3=1")

	require.Contains(t, s.good("member", "remove", "n3"), "orders: n3 is no member\n")
	s.wipe(3)
	require.Equal(t, "v", s.good("get", "k", "--group", "orders"))
	s.awaitProbe(1, http.StatusOK, "events has 2 of 3")
	require.Contains(t, s.good("status"), "fewer voters than intended")
	s.start(4)
	eventually(t, "events has three voters", func() bool { return len(s.groupList()["events"].Voters) == 3 })

	require.JSONEq(t, `{"dropped": "orders"}`, s.good("group", "drop", "orders", "-o", "json"))
	s.refused(cli.ExitNotFound, "orders", "group", "drop", "orders")
	s.good("group", "create", "orders")
	require.Equal(t, cli.ExitNotFound, s.run("get", "k", "--group", "orders").status)
}

func TestASplitIsReportedAndTheSameSeedsEndIt(t *testing.T) {
	t.Parallel()
	s := foundWithSeeds(&members{session: session{t: t}, base: freeBase(t)})
	id := s.awaitCatalog(3)
	require.Contains(t, s.good("status"), "\ncluster ID "+id+"\n")
	s.good("put", "k", "v")
	for expected, status := range map[string]int{id: 0, strings.Repeat("1", 32): cli.ExitFailed, "x": cli.ExitFailed} {
		r := run("server", "--check", "--dir", filepath.Join(s.dir, "n1"), "--cluster-id", expected)
		require.Equal(t, status, r.status, r.err)
	}

	s.wipe(1)
	s.running[1] = s.server(1, "n1") // without seeds
	s.running[1].line(t, "n1 pid=")
	s.awaitProbe(1, http.StatusServiceUnavailable, "belongs to a larger cluster")
	s.awaitProbe(2, http.StatusOK, "")
	s.refused(cli.ExitFailed, "the nodes disagree about their cluster", "status")
	eventually(t, "the console shows the split", func() bool {
		_, text := page(t, s.port(2, 3), "/")
		return strings.Contains(text, "but n2 is in cluster "+id)
	})

	s.wipe(1)
	s.launch(1, "--cluster-id", id)
	s.awaitProbe(1, http.StatusOK, "")
	require.Equal(t, "v", s.good("get", "k", "--nearest", "--endpoints", s.port(1, 1)))
	eventually(t, "the split is over", func() bool { return s.run("status").status == 0 })
}

// instantRecovery is a node that recovers the group kv at once.
type instantRecovery struct{}

func (instantRecovery) Handle(ctx context.Context, call *rpc.Call) (rpc.Message, error) {
	if call.Verb == rpc.VerbRecoverGroup {
		return &rpc.GroupInfo{Name: "kv"}, nil
	}
	return new(scriptedNode).Handle(ctx, call)
}

func TestGroupFlags(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	s.good("group", "create", "events", "--log", "--keep-bytes", "3GiB")
	require.EqualValues(t, uint64(3<<30), s.groupList()["events"].KeepBytes)
	created := decode[model.GroupInfo](t,
		s.good("group", "create", "orders", "--keep-history", "2d", "--keep-history-bytes", "5MiB", "-o", "json"))
	for _, g := range []model.GroupInfo{created, s.groupList()["orders"]} {
		require.Equal(t, 48*time.Hour, g.KeepHistory)
		require.EqualValues(t, 5<<20, g.HistoryBytes)
	}
	s.good("group", "drop", "log", "--force")
	require.NotContains(t, s.groupList(), "log")

	s = sessionWith(t, instantRecovery{})
	recovered := decode[model.GroupInfo](t, s.good("group", "recover", "kv", "--accept-loss", "-o", "json"))
	require.Equal(t, "kv", recovered.Name)
}
