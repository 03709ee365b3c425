package server_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/serve/overview"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/node"
)

// statusNode is a node that serves only its status.
type statusNode model.NodeStatus

func (n *statusNode) Handle(context.Context, *rpc.Call) (rpc.Message, error) {
	return (*rpc.NodeStatus)(n), nil
}

// fakePeers are the client ports of other nodes, on an in-memory network. The page waits less than
// a second for an answer, so its tests run in virtual time.
type fakePeers struct {
	t        *testing.T
	network  *kvtest.Cluster
	lastPort int
}

// withPeers runs a test in virtual time.
func withPeers(t *testing.T, test func(*testing.T, *fakePeers)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { test(t, &fakePeers{t: t, network: kvtest.New(t, 1), lastPort: 8000}) })
}

// listen serves a port until the test ends.
func (p *fakePeers) listen(serve func(net.Listener)) (address string) {
	p.lastPort++
	l := p.network.Listen(0, p.lastPort)
	var served sync.WaitGroup
	served.Go(func() { serve(l) })
	p.t.Cleanup(func() {
		l.Close()
		served.Wait()
	})
	synctest.Wait()
	return l.Addr().String()
}

// answering returns a node that reports the status s.
func (p *fakePeers) answering(s model.NodeStatus) server.Member {
	port := rpc.NewServer(rpc.ServerOptions{Cluster: "test", Node: s.ID, Handler: (*statusNode)(&s)})
	address := p.listen(func(l net.Listener) { _ = port.Serve(l) })
	p.t.Cleanup(func() { port.Close() })
	return server.Member{ID: node.NodeID(s.ID), Client: address}
}

// watcher returns a node n1 that is still being opened, in a cluster with the others.
func (p *fakePeers) watcher(others ...server.Member) *testNode {
	members := append(others, server.Member{ID: "n1"})
	s := newServer(p.t, server.Opening(server.Options{Cluster: "test", Members: members, Logger: silent}))
	server.DialWith(s, p.network.Link().Dial)
	return &testNode{id: "n1", server: s}
}

// clusterOf looks until the cluster is as it is wanted.
func clusterOf(t *testing.T, n *testNode, wanted func(c *overview.Cluster) bool) (c overview.Cluster) {
	t.Helper()
	require.Eventually(t, func() bool {
		code, header, body := fetch(t, n, "/cluster")
		require.Equal(t, http.StatusOK, code, body)
		require.Equal(t, "application/json", header.Get("Content-Type"))
		c = overview.Cluster{}
		require.NoError(t, json.Unmarshal([]byte(body), &c))
		return wanted(&c)
	}, patience, 10*time.Millisecond)
	return c
}

func allAsked(c *overview.Cluster) bool {
	for _, n := range c.Nodes {
		if n.State == overview.StateUnknown {
			return false
		}
	}
	return true
}

// allAnswered is for tests in real time, where a busy machine can make an answer late.
func allAnswered(c *overview.Cluster) bool {
	late := func(n overview.Node) bool { return strings.Contains(n.Error, "no answer within") }
	return allAsked(c) && !slices.ContainsFunc(c.Nodes, late)
}

func TestTheWholeCluster(t *testing.T) {
	t.Parallel()
	// The pages query the other nodes over TCP, so this test needs sockets and runs in real time.
	var members []server.Member
	var ports []net.Listener
	for _, id := range []node.NodeID{"n1", "n2", "n3"} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		members, ports = append(members, server.Member{ID: id, Client: l.Addr().String()}), append(ports, l)
	}
	c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(i int, opts *kv.HostOptions) {
		opts.Node.Cluster, opts.Node.ElectionTimeout = "test", 10*time.Second
		opts.Groups = append(opts.Groups, brokenGroup())
		opts.Frontends[0] = server.Frontend(server.PortOptions{ClientListener: ports[i], Members: members})
	}})
	leads, follows := c.ID(c.Leader()), &testNode{id: c.ID(1), server: server.Of(c.Host(1))}
	state := clusterOf(t, follows, func(s *overview.Cluster) bool { return allAnswered(s) && len(s.Groups) == 3 })
	require.Equal(t, "test", state.Cluster)
	require.Equal(t, string(follows.id), state.Node)
	require.Len(t, state.Nodes, 3)
	require.Equal(t, string(leads), state.Groups[0].Leader)
	require.Len(t, state.Groups[0].Replicas, 3)
	require.Contains(t, state.Problems, overview.Problem{Severity: overview.SeverityProblem,
		Nodes: []string{"n1", "n2", "n3"}, Groups: []string{"broken"},
		Text: "could not be opened: " + damage(t, c), Code: "replica_stopped",
		Next: `see docs/operations/troubleshooting.md, "A replica has stopped"`})
}

// TestNamesStayText: nothing that a node says gets into the page as anything but text.
func TestNamesStayText(t *testing.T) {
	withPeers(t, func(t *testing.T, p *fakePeers) {
		const hostile = `"'><script>alert(1)</script><img src=x onerror=alert(2)>`
		group := model.GroupStatus{ID: 1, Name: "group" + hostile, Role: "leader", Leader: hostile,
			Engine: "engine" + hostile, Problem: "problem" + hostile}
		n := p.watcher(p.answering(model.NodeStatus{ID: "id" + hostile, Dir: "dir" + hostile,
			Version: "version" + hostile, Client: "client" + hostile,
			Admin: `javascript:alert(3)//` + hostile + ":1", Unready: "unready" + hostile, Groups: []model.GroupStatus{group},
			Problems: []model.Problem{
				{Code: "replica_failed", Severity: model.SeverityProblem, Cause: group.Problem, Next: "unready" + hostile},
			}}))
		clusterOf(t, n, allAsked)
		for _, path := range []string{"/", "/?all", "/?part=main"} {
			_, header, body := fetch(t, n, path)
			policy := header.Get("Content-Security-Policy")
			require.Contains(t, policy, "default-src 'none'")
			require.NotContains(t, policy, "unsafe")
			for _, part := range []string{"id", "group", "engine", "problem", "unready", "version", "client"} {
				require.Contains(t, body, part+"&#34;&#39;&gt;&lt;script&gt;", "%s of %s", part, path)
			}
			require.NotContains(t, body, "<script>")
			require.NotContains(t, body, "<img")
			require.NotContains(t, body, `href="javascript:`)
		}
		_, first, body := fetch(t, n, "/")
		require.Contains(t, body, `<noscript><meta http-equiv="refresh"`)
		_, second, _ := fetch(t, n, "/")
		require.NotEqual(t, first.Get("Content-Security-Policy"), second.Get("Content-Security-Policy"), "a nonce is used once")
	})
}

// TestNodesThatDontAnswer: they are shown as such, and no request waits for them.
func TestNodesThatDontAnswer(t *testing.T) {
	withPeers(t, func(t *testing.T, p *fakePeers) {
		hangs := p.listen(func(l net.Listener) {
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				defer c.Close()
			}
		})
		garbage := p.listen(func(l net.Listener) {
			_ = http.Serve(l, http.NotFoundHandler())
		})
		refuses := p.listen(func(l net.Listener) { l.Close() })
		impostor := p.answering(model.NodeStatus{ID: "n9"})
		impostor.ID = "n5"
		n := p.watcher(server.Member{ID: "n2", Client: hangs}, server.Member{ID: "n3", Client: garbage},
			server.Member{ID: "n4", Client: refuses}, impostor,
			p.answering(model.NodeStatus{ID: "n6", Groups: []model.GroupStatus{{ID: 1, Name: "kv", Role: "leader", Leader: "n6"}}}))
		state := clusterOf(t, n, allAsked)
		var states []string
		for _, n := range state.Nodes {
			states = append(states, n.ID+" "+n.State)
		}
		require.Equal(t, []string{"n1 unready", "n2 away", "n3 away", "n4 away", "n5 away", "n6 ready"}, states)
		require.Contains(t, state.Nodes[1].Error, "no answer within")
		require.NotEmpty(t, state.Nodes[2].Error)
		require.Contains(t, state.Nodes[3].Error, "refused")
		require.Contains(t, state.Nodes[4].Error, "expected n5")
		began := time.Now()
		for range 50 {
			_, _, body := fetch(t, n, "/")
			require.Contains(t, body, "n2, n3, n4, n5 are unreachable")
		}
		require.Zero(t, time.Since(began), "nobody waits for n2")
	})
}

// TestAnOlderNode: one of the released version says less, and that is shown.
func TestAnOlderNode(t *testing.T) {
	withPeers(t, func(t *testing.T, p *fakePeers) {
		n := p.watcher(p.answering(model.NodeStatus{ID: "n2", PID: 4711, Version: "v0.1",
			Groups: []model.GroupStatus{{ID: 1, Name: "kv", Role: "leader", Leader: "n2", Term: 7, Last: 12, Synced: 12}}}))
		state := clusterOf(t, n, allAsked)
		require.Equal(t, overview.StateReady, state.Nodes[1].State)
		require.Equal(t, 1, state.Nodes[1].Leads)
		require.EqualValues(t, 7, state.Groups[0].Term)
		_, _, body := fetch(t, n, "/")
		require.Contains(t, body, "pid 4711")
		require.Contains(t, body, "v0.1")
	})
}

// TestManyGroups: the page shows hundreds, and of more those that need attention.
func TestManyGroups(t *testing.T) {
	withPeers(t, func(t *testing.T, p *fakePeers) {
		rows := regexp.MustCompile(`data-group="`)
		for _, many := range []int{100, 1000} {
			s := model.NodeStatus{ID: "n2"}
			for i := range many {
				s.Groups = append(s.Groups, model.GroupStatus{ID: uint64(i + 1), Name: fmt.Sprintf("group-%04d", i),
					Role: "leader", Leader: "n2", Term: 1})
			}
			last := &s.Groups[many-1]
			last.Role, last.Leader = "candidate", ""
			n := p.watcher(p.answering(s))
			require.Len(t, clusterOf(t, n, allAsked).Groups, many)
			_, _, body := fetch(t, n, "/")
			require.Len(t, rows.FindAllString(body, -1), min(many, 150))
			require.Contains(t, body, `data-group="`+last.Name+`"`, "it has no leader")
			require.Equal(t, many > 150, strings.Contains(body, "850 more groups"))
			_, _, body = fetch(t, n, "/?all")
			require.Len(t, rows.FindAllString(body, -1), many)
		}
	})
}

// TestTablesOfAProgram: the program that runs the node adds to the page and to the JSON.
func TestTablesOfAProgram(t *testing.T) {
	t.Parallel()
	s, err := server.New(server.Opening(server.Options{Logger: silent, Tables: func(context.Context) []server.Table {
		return []server.Table{{Title: "Topics", Columns: []string{"Topic", "Messages"},
			Rows: [][]any{{"orders <b>", 12345}}}, {Title: "Consumers", Empty: "none yet"}}
	}}))
	require.NoError(t, err)
	defer s.Close()
	n := &testNode{id: "n1", server: s}
	state := clusterOf(t, n, func(c *overview.Cluster) bool { return len(c.Tables) == 2 })
	require.Equal(t, [][]any{{"orders <b>", 12345.0}}, state.Tables[0].Rows)
	_, _, body := fetch(t, n, "/")
	const number = `<td class="number" data-label="Messages">12,345</td>`
	for _, part := range []string{"<h2>Topics</h2>", "orders &lt;b&gt;", number, "none yet"} {
		require.Contains(t, body, part)
	}
}
