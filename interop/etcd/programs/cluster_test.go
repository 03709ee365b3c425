package programs

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
)

// cluster is a number of ledgerkv processes.
type cluster struct {
	t     *testing.T
	nodes []*node
	flags []string
}

type node struct {
	*process
	name, dir          string
	peer, client, etcd string
}

// startCluster returns when all nodes serve. flags are passed to each start of a node.
func startCluster(t *testing.T, size int, flags ...string) *cluster {
	c := &cluster{t: t, flags: flags}
	for i := range size {
		c.nodes = append(c.nodes, &node{name: fmt.Sprint("n", i+1), dir: t.TempDir(),
			peer: testproc.Address(t), client: testproc.Address(t), etcd: testproc.Address(t)})
	}
	for _, n := range c.nodes {
		run(t, ledgerkv, "server", "--init", "--dir", n.dir, "--id", n.name,
			"--client", n.client, "--etcd", n.etcd, "--admin", testproc.Address(t),
			"--peers", c.list(func(n *node) string { return n.name + "=" + n.peer }),
			"--clients", c.list(func(n *node) string { return n.name + "=" + n.client }))
		c.start(n)
	}
	c.awaitHealth()
	return c
}

func (c *cluster) start(n *node) {
	n.process = start(c.t, ledgerkv, append([]string{"server", "--dir", n.dir, "--until-stdin-closes"}, c.flags...)...)
}

func (c *cluster) list(of func(*node) string) string {
	var all []string
	for _, n := range c.nodes {
		all = append(all, of(n))
	}
	return strings.Join(all, ",")
}

// urls are the endpoints for etcd's clients, clients those for ledgerkv.
func (c *cluster) urls() string    { return c.list(func(n *node) string { return "http://" + n.etcd }) }
func (c *cluster) clients() string { return c.list(func(n *node) string { return n.client }) }

// awaitHealth waits until each node serves a linearizable read.
func (c *cluster) awaitHealth() {
	for _, n := range c.nodes {
		require.Eventually(c.t, func() bool { return n.post("kv/range", `{"key": "AA=="}`, &struct{}{}) }, waitLimit, poll)
	}
}

// leader waits for a node that says it leads.
func (c *cluster) leader() (leader *node) {
	require.Eventually(c.t, func() bool {
		for _, n := range c.nodes {
			if s := n.status(); s.Leader != 0 && s.Leader == s.Header.Member {
				leader = n
			}
		}
		return leader != nil
	}, waitLimit, poll)
	return leader
}

func (c *cluster) follower() *node {
	if c.leader() == c.nodes[0] {
		return c.nodes[1]
	}
	return c.nodes[0]
}

type nodeStatus struct {
	Header struct {
		Member uint64 `json:"member_id,string"`
	}
	Leader uint64 `json:",string"`
}

// status is zero if the node does not answer.
func (n *node) status() (s nodeStatus) {
	n.post("maintenance/status", "{}", &s)
	return s
}

// post calls the JSON gateway.
func (n *node) post(method, request string, response any) (ok bool) {
	r, err := http.Post("http://"+n.etcd+"/v3/"+method, "application/json", strings.NewReader(request))
	if err != nil {
		return false
	}
	defer r.Body.Close()
	return r.StatusCode == http.StatusOK && json.NewDecoder(r.Body).Decode(response) == nil
}
