package browser

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/internal/serve/overview"
)

// program is the server, built once for all tests.
var program string

func TestMain(m *testing.M) {
	flag.StringVar(&program, "server", "", "the ledgerkv `binary` to test; by default it is built")
	if flag.Parse(); program != "" {
		os.Exit(m.Run())
	}
	dir, err := os.MkdirTemp("", "ledgerkv-page-*")
	if err != nil {
		panic(err)
	}
	program, err = testproc.LedgerKV.Build(context.Background(), dir)
	if err != nil {
		panic(err)
	}
	code := m.Run()
	os.RemoveAll(dir)
	os.Exit(code)
}

// server is a node, as a process.
type server struct {
	id, client, peer, admin string
	args                    []string
	process                 *testproc.Process
}

// cluster is servers with some groups, one of which has a hostile name.
type cluster struct {
	t       *testing.T
	servers []*server
}

const hostileName = `a"><script>document.title='broken'</script>&amp;'b`

func startCluster(t *testing.T, groups int) *cluster { return startNodes(t, 3, groups) }

func startNodes(t *testing.T, nodes, groups int, flags ...string) *cluster {
	t.Helper()
	c := &cluster{t: t}
	dir := t.TempDir()
	var peers, clients []string
	for _, id := range []string{"n1", "n2", "n3"}[:nodes] {
		s := &server{id: id, client: testproc.Address(t), peer: testproc.Address(t), admin: testproc.Address(t)}
		c.servers = append(c.servers, s)
		peers, clients = append(peers, id+"="+s.peer), append(clients, id+"="+s.client)
	}
	list := []string{"1:kv:kv", "2:" + hostileName + ":log"}
	for i := 3; i <= groups; i++ {
		list = append(list, fmt.Sprintf("%d:orders-%02d:log", i, i-2))
	}
	for _, s := range c.servers {
		s.args = []string{"server", "--dir", filepath.Join(dir, s.id), "--id", s.id, "--cluster", "test",
			"--peers", strings.Join(peers, ","), "--clients", strings.Join(clients, ","),
			"--client", s.client, "--admin", s.admin, "--groups", strings.Join(list, ","), "--admin-access", "data=open"}
		s.args = append(s.args, flags...)
		c.start(s)
	}
	return c
}

func (c *cluster) start(s *server) {
	c.t.Helper()
	s.process = testproc.Start(c.t, exec.Command(program, s.args...))
}

// kill ends a server as a crash does.
func (s *server) kill() { s.process.Kill() }

func (s *server) page() string { return "http://" + s.admin + "/" }

// leader waits until all nodes are ready, and returns the store's leader and another node.
func (c *cluster) leader() (leads, other *server) {
	c.t.Helper()
	require.Eventually(c.t, func() bool {
		state, err := c.state(c.servers[0])
		if err != nil || len(state.Groups) == 0 || len(state.Problems) > 0 {
			return false
		}
		for _, s := range c.servers {
			if s.id == state.Groups[0].Leader {
				leads = s
			} else {
				other = s
			}
		}
		return leads != nil
	}, patience, 100*time.Millisecond)
	return leads, other
}

// state is what a node says of the cluster to programs.
func (c *cluster) state(s *server) (overview.Cluster, error) {
	var state overview.Cluster
	answer, err := http.Get(s.page() + "cluster")
	if err != nil {
		return state, err
	}
	defer answer.Body.Close()
	return state, json.NewDecoder(answer.Body).Decode(&state)
}

// write puts keys until the test ends.
func (c *cluster) write() {
	var endpoints []string
	for _, s := range c.servers {
		endpoints = append(endpoints, s.client)
	}
	writer, err := client.Open(client.Options{Endpoints: endpoints})
	require.NoError(c.t, err)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		ticker := time.NewTicker(5 * time.Millisecond)
		defer ticker.Stop()
		for i := 0; ; i++ {
			select {
			case <-ticker.C:
				// Some fail while there is no leader.
				_, _ = writer.Put(ctx, fmt.Appendf(nil, "key-%03d", i%500), make([]byte, 200+i%700))
			case <-ctx.Done():
				return
			}
		}
	}()
	c.t.Cleanup(func() {
		cancel()
		<-ended
		writer.Close()
	})
}
