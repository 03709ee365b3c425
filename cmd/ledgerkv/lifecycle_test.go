package main

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/etcd"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

// nodeSpec describes a node of a life-cycle test. It has the groups "kv" and "log".
type nodeSpec struct {
	number int
	// initial makes it one of three initial members; otherwise it is alone, or joins through seed.
	initial       bool
	seed, replace string
	engine        kv.EngineKind
}

// runningNode is a node that has been started, and may still be loading.
type runningNode struct {
	log *lockedBuffer
	// stop shuts it down cleanly.
	stop func()
}

// lifeCycle is a cluster whose nodes are all embedded stores or all server processes. The tests see
// them only through their ports, their directories and their logs.
type lifeCycle struct {
	*members
	launch func(*members, nodeSpec) runningNode
}

func TestLifeCycle(t *testing.T) {
	t.Parallel()
	runLifeCycles(t, map[string]func(*testing.T, lifeCycle){
		"start and probes while loading": testProbesWhileLoading,
		"join and replace":               testJoinAndReplace,
		"a damaged group":                testDamagedGroup,
	})
}

// A handover has two seconds of real time, so this does not run beside the processes of the other tests.
func TestLifeCycleUnderLoad(t *testing.T) {
	runLifeCycles(t, map[string]func(*testing.T, lifeCycle){"stop": testStopUnderLoad})
}

func runLifeCycles(t *testing.T, tests map[string]func(*testing.T, lifeCycle)) {
	kinds := map[string]func(*members, nodeSpec) runningNode{"embedded": launchEmbedded, "binary": launchBinary}
	for kind, launch := range kinds {
		for name, test := range tests {
			if kind == "embedded" && name == "join and replace" && !tier.Long {
				continue
			}
			t.Run(kind+"/"+name, func(t *testing.T) {
				t.Parallel()
				m := &members{session: session{t: t}, dir: t.TempDir(), base: freeBase(t)}
				m.endpoints = m.port(1, 1)
				test(t, lifeCycle{m, launch})
			})
		}
	}
}

func launchBinary(m *members, spec nodeSpec) runningNode {
	flags := []string{"--engine", string(spec.engine), "--etcd", m.port(spec.number, 4), "--allow-join"}
	if spec.initial {
		flags = append(flags, m.initial()...)
	}
	if spec.seed != "" {
		flags = append(flags, "--seeds", spec.seed)
	}
	if spec.replace != "" {
		flags = append(flags, "--replace", spec.replace)
	}
	p := m.server(spec.number, m.name(spec.number), flags...)
	return runningNode{log: &p.errs, stop: func() {
		p.signal(m.t, syscall.SIGTERM)
		require.Zero(m.t, p.end(m.t))
	}}
}

func launchEmbedded(m *members, spec nodeSpec) runningNode {
	n, log := spec.number, &lockedBuffer{}
	opts := kv.Options{
		Dir: filepath.Join(m.dir, m.name(n)), Node: kv.NodeID(m.name(n)), Listen: m.port(n, 2), Engine: spec.engine,
		Groups: []kv.GroupOptions{kv.LogGroup(2, "log")}, Logger: slog.New(slog.NewTextHandler(log, nil)),
		AllowJoin: true, Replace: kv.NodeID(spec.replace), Seeds: strings.Fields(spec.seed),
		Frontends: []kv.Frontend{
			server.Frontend(server.PortOptions{Client: m.port(n, 1), Admin: m.port(n, 3)}),
			etcd.Frontend(etcd.PortOptions{Address: m.port(n, 4)}),
		},
	}
	opts.NodeOptions.ElectionTimeout = m.election
	for i := 1; spec.initial && i <= 3; i++ {
		opts.Peers = append(opts.Peers, kv.Peer{ID: kv.NodeID(m.name(i)), Address: m.port(i, 2)})
	}
	open := sync.OnceValues(func() (*kv.Store, error) { return kv.Open(opts) })
	go func() { _, _ = open() }() // stop checks the result
	stop := func() {
		store, err := open()
		require.NoError(m.t, err)
		require.NoError(m.t, store.Close())
	}
	m.t.Cleanup(func() {
		stop()
		if m.t.Failed() {
			m.t.Logf("log of %s:\n%s", opts.Node, log)
		}
	})
	return runningNode{log: log, stop: stop}
}

// start launches a node, by default on the B-tree engine.
func (c lifeCycle) start(spec nodeSpec) runningNode {
	if spec.engine == "" {
		spec.engine = kv.BTree
	}
	return c.launch(c.members, spec)
}

// startThree starts the initial members and waits until they are ready.
func (c lifeCycle) startThree() map[int]runningNode {
	nodes := map[int]runningNode{}
	for i := 1; i <= 3; i++ {
		nodes[i] = c.start(nodeSpec{number: i, initial: true})
	}
	c.endpoints = strings.Join([]string{c.port(1, 1), c.port(2, 1), c.port(3, 1)}, ",")
	for i := range nodes {
		c.awaitPage(c.port(i, 3), "/readyz", http.StatusOK, "")
	}
	return nodes
}

// awaitPage waits until a page has a status and contains a text.
func (c lifeCycle) awaitPage(address, path string, status int, text string) {
	c.t.Helper()
	eventually(c.t, fmt.Sprintf("%s%s answers %d %q", address, path, status, text), func() bool {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return false
		}
		conn.Close()
		code, body := page(c.t, address, path)
		return code == status && strings.Contains(body, text)
	})
}

// blockEngine replaces a file that Pebble reads at its start by a pipe, so that the store stays
// loading until release is called.
func blockEngine(t *testing.T, dir string) (release func()) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, "engines", "OPTIONS-*"))
	require.NoError(t, err)
	require.NotEmpty(t, names)
	name := slices.Max(names)
	content, err := os.ReadFile(name)
	require.NoError(t, err)
	require.NoError(t, os.Remove(name))
	require.NoError(t, syscall.Mkfifo(name, 0o600))
	return sync.OnceFunc(func() {
		pipe, err := os.OpenFile(name, os.O_RDWR, 0) // does not block if Pebble has not come this far
		require.NoError(t, err)
		defer pipe.Close()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "options"), content, 0o600))
		require.NoError(t, os.Rename(filepath.Join(dir, "options"), name))
		_, err = pipe.Write(content)
		require.NoError(t, err)
	})
}

// A liveness probe must not end a node that loads a large store, and clients must learn why it does
// not serve them.
func testProbesWhileLoading(t *testing.T, c lifeCycle) {
	spec, admin := nodeSpec{number: 1, engine: kv.Pebble}, c.port(1, 3)
	first := c.start(spec)
	c.good("put", "k", "v")
	first.stop()
	require.Contains(t, first.log.String(), "this node leads the group and serves it")
	release := blockEngine(t, filepath.Join(c.dir, "n1"))

	c.start(spec)
	defer release()
	c.awaitPage(admin, "/readyz", http.StatusServiceUnavailable, "group kv is being opened")
	c.awaitPage(admin, "/readyz", http.StatusServiceUnavailable, "the node is starting: 0 of 2 groups are open after")
	c.awaitPage(admin, "/readyz", http.StatusServiceUnavailable, "group log waits to be opened")
	for path, text := range map[string]string{
		"/": "", "/livez": "", "/healthz": "", "/status": "opening", "/metrics": `ledgerkv_node_info{`,
	} {
		c.awaitPage(admin, path, http.StatusOK, text)
	}
	_, metrics := page(t, admin, "/metrics")
	require.NotContains(t, metrics, `ledgerkv_replica_up{group="kv"} 0`, "nothing has stopped")
	require.Contains(t, c.good("status"), "n1, group kv: is being opened")
	_, err := (&http.Client{Timeout: patience}).Get("http://" + c.port(1, 4) + "/health")
	require.Error(t, err)
	require.False(t, os.IsTimeout(err), "etcd's clients are turned away at once")

	release()
	c.awaitPage(admin, "/readyz", http.StatusOK, "")
	c.awaitPage(c.port(1, 4), "/health", http.StatusOK, "true")
	require.Equal(t, "v", c.good("get", "k"))
}

// The leader stops while clients write. None of them sees an error, which an uncertain write is.
func testStopUnderLoad(t *testing.T, c lifeCycle) {
	c.election = longElection
	nodes := c.startThree()
	writes, err := client.Open(client.Options{Endpoints: strings.Split(c.endpoints, ",")})
	require.NoError(t, err)
	defer writes.Close()
	c.good("transfer", "--to", "n1")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var writers []<-chan error
	for range 8 {
		writers = append(writers, c.writer(ctx, writes, tier.Pick(2*time.Millisecond, 0)))
	}
	c.good("put", "before", "v")
	leader := nodes[1]
	leads := c.list("kv").Leader // n1 gives up leadership if a flush stalls on a busy machine
	for i, n := range nodes {
		if c.name(i) == leads {
			leader = n
		}
	}
	leader.stop()
	require.Contains(t, leader.log.String(), "leadership was handed over")
	c.good("put", "after", "v")
	cancel()
	for _, failed := range writers {
		select {
		case err := <-failed:
			require.NoError(t, err)
		case <-time.After(patience):
			require.Fail(t, "a write does not end")
		}
	}
}

func testJoinAndReplace(t *testing.T, c lifeCycle) {
	nodes := c.startThree()
	c.good("put", "k", "v")
	awaitVoters := func(want ...string) {
		for i := range want {
			want[i] += " voter"
		}
		eventually(t, fmt.Sprint("both groups have the members ", want), func() bool {
			return slices.Equal(c.roles("kv"), want) && slices.Equal(c.roles("log"), want)
		})
	}
	nodes[2].stop()
	c.start(nodeSpec{number: 4, seed: c.port(1, 2), replace: "n2"})
	awaitVoters("n1", "n3", "n4")

	joiner := nodeSpec{number: 5, seed: c.port(4, 2)}
	n5 := c.start(joiner)
	awaitVoters("n1", "n3", "n4", "n5")
	n5.stop()
	c.start(joiner) // the same settings are harmless at a restart
	c.awaitPage(c.port(5, 3), "/readyz", http.StatusOK, "")
	c.endpoints = c.port(5, 1)
	require.Equal(t, "v", c.good("get", "k"))
	awaitVoters("n1", "n3", "n4", "n5")
}

func testDamagedGroup(t *testing.T, c lifeCycle) {
	spec, admin := nodeSpec{number: 1}, c.port(1, 3)
	first := c.start(spec)
	c.good("put", "k", "v")
	for range 3 {
		c.good("log", "append", strings.Repeat("x", 2000))
	}
	first.stop()
	segment := filepath.Join(c.dir, "n1/groups/0000000000000002/ledger-00000001/0000000000000000.seg")
	file, err := os.OpenFile(segment, os.O_WRONLY, 0)
	require.NoError(t, err)
	_, err = file.WriteAt([]byte("damage"), 4096+3000)
	require.NoError(t, err)
	require.NoError(t, file.Close())

	second := c.start(spec)
	c.awaitPage(admin, "/healthz", http.StatusServiceUnavailable, "group log could not be opened")
	c.awaitPage(admin, "/livez", http.StatusOK, "") // a restart repairs nothing
	c.good("put", "k", "v2")
	require.Equal(t, "stopped", c.nodes()[0].Groups[1].Role)
	second.stop()
	require.Contains(t, second.log.String(), "a group could not be opened; the others are served")
}
