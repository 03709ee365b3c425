package serve

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/secure"
)

func devVerb() cli.Verb {
	return cli.Verb{
		Name: "dev", Closes: true,
		Short: "run a local cluster for development",
		Long: `Starts a cluster of server processes on this machine, with a store "kv" and a log "log". In a new
cluster, node n1's client port is --base-port + 11, and its peer port is --base-port + 12. Its admin
port, for health checks and metrics, is --base-port + 13. Each further node's ports are 10 higher
than the previous node's. Each node that "dev" starts writes its log messages to server.log in its
own directory.

Once "dev" prints "ready", you can kill nodes to see what happens. A killed node stays down, and
"dev" prints the command that restarts it. Ctrl-C stops all nodes except those that you restarted
yourself. The next run reuses the data and ports in --dir.`,
		Examples: [][2]string{
			{"@ dev", "start three nodes in ./ledgerkv-dev, with ports from 7411"},
			{"@ dev --dir /tmp/five --nodes 5 --base-port 7500 --engine btree",
				"start another cluster, with five nodes and the in-memory engine"},
			{"@ dev --dir /tmp/secure --secure",
				"enable TLS and authentication, and print the variables that clients need"},
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var l Layout
			flags.StringVar(&l.Dir, "dir", "ledgerkv-dev", "`directory` for the nodes' data")
			flags.IntVar(&l.Nodes, "nodes", 3, "`number` of nodes in a new cluster, 1 to 9")
			flags.IntVar(&l.BasePort, "base-port", 7400,
				"base `port` for the client, peer and admin ports; an existing cluster keeps its ports\n"+
					"unless you set this flag")
			flags.StringVar(&l.Engine, "engine", "pebble", "storage `engine` of a new cluster: pebble or btree")
			flags.BoolVar(&l.Secure, "secure", false,
				"create the cluster with TLS and the user "+devUser+"; certificates go into --dir")
			flags.BoolVar(&l.etcd, "etcd", false,
				"also serve etcd clients on port 2379 (n1), 2389 (n2) and so on; the first run with this flag\n"+
					"replaces busy ports with free ones; later runs reuse the chosen ports, even without this flag")
			return func(ctx context.Context, call *cli.Call) error { return dev(ctx, l, call) }
		},
	}
}

// readyWait is how long a cluster may take to elect its leaders.
const readyWait = 30 * time.Second

// cluster is a cluster of processes on this machine.
type cluster struct {
	dir    string
	nodes  []*child
	out    io.Writer
	client *client.Client
	// files are the user's TLS files, if the cluster has TLS.
	files secure.Options
	exits chan exit
	// hangups receives SIGHUP.
	hangups <-chan os.Signal
	// onTerminal is true if the process had a controlling terminal when it started.
	onTerminal bool
}

// dev runs a cluster until ctx is done.
func dev(ctx context.Context, l Layout, call *cli.Call) error {
	ignoreBrokenPipe()
	onTerminal := hasTerminal()
	call.Streams = call.Streams.Until(ctx)
	configs, err := l.prepare(call)
	if err != nil {
		return err
	}
	if l.etcd {
		if err := serveEtcdClients(l.Dir, configs); err != nil {
			return err
		}
	}
	c := &cluster{
		onTerminal: onTerminal, dir: l.Dir, out: call.Out,
		exits: make(chan exit, len(configs)), hangups: call.Hangups,
	}
	var endpoints []string
	for _, conf := range configs {
		c.nodes = append(c.nodes, newChild(filepath.Join(l.Dir, conf.ID), conf))
		endpoints = append(endpoints, conf.Client)
	}
	if err := checkPorts(configs); err != nil {
		return err
	}
	if l.Secure {
		if c.files, err = l.Files(); err != nil {
			return err
		}
	}
	opts, err := c.clientOptions(endpoints)
	if err != nil {
		return err
	}
	if c.client, err = client.Open(opts); err != nil {
		return err
	}
	defer c.client.Close()
	err = c.run(ctx)
	c.stop()
	if cli.Interrupted(ctx) {
		return nil // stopped by the user; ignore the error of the interrupted step
	}
	return err
}

// run starts the nodes, prints a summary, and watches them.
func (c *cluster) run(ctx context.Context) error {
	for _, n := range c.nodes {
		if err := n.start(c.exits); err != nil {
			return err
		}
	}
	for _, n := range c.nodes {
		line, err := n.opened(ctx)
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintln(c.out, line); err != nil {
			return err
		}
	}
	leader, err := c.awaitLeaders(ctx)
	if err != nil {
		return err
	}
	if c.files != (secure.Options{}) {
		if err := c.addFirstUser(ctx); err != nil {
			return err
		}
	}
	if _, err := fmt.Fprintf(c.out, "ready leader=%s\n%s", leader.ID, c.advice(leader, runtime.GOOS)); err != nil {
		return err
	}
	return c.watch(ctx)
}

// pollInterval is how often the nodes' status is polled while dev waits for them.
const pollInterval = 50 * time.Millisecond

// awaitLeaders blocks until every group has a ready leader, and returns the first group's leader.
func (c *cluster) awaitLeaders(ctx context.Context) (client.NodeStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, readyWait)
	defer cancel()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		nodes, _ := c.client.Status(ctx) // it is expected that no node answers yet
		if leader, ok := leaderOf(nodes); ok {
			return leader, nil
		}
		select {
		case <-tick.C:
		case e := <-c.exits:
			return client.NodeStatus{}, e.node.failure(e.err)
		case <-ctx.Done():
			return client.NodeStatus{}, fmt.Errorf("the nodes found no leader within %v; their logs are in %s",
				readyWait, filepath.Join(c.dir, "*", LogName))
		}
	}
}

// leaderOf returns the node that leads the first group, if every group has a ready leader.
func leaderOf(nodes []client.NodeStatus) (client.NodeStatus, bool) {
	var first client.NodeStatus
	groups, led := map[string]bool{}, map[string]bool{}
	for _, n := range nodes {
		for i, g := range n.Groups {
			groups[g.Name] = true
			if g.Ready {
				led[g.Name] = true
				if i == 0 {
					first = n
				}
			}
		}
	}
	return first, len(groups) > 0 && len(led) == len(groups)
}

// advice returns suggestions of commands to try next, for the shells of the system goos.
func (c *cluster) advice(leader client.NodeStatus, goos string) string {
	program := output.ProgramName()
	var b strings.Builder
	fmt.Fprintf(&b, "\nTry, in another terminal:\n")
	b.WriteString(exports(goos, c.variables()))
	lines := []string{
		"put topics/orders hello", "get topics/orders", "status", `log append "first message"`,
		"log tail --from 1",
	}
	if c.files != (secure.Options{}) {
		lines = append(lines, "user list")
	}
	for _, line := range lines {
		fmt.Fprintf(&b, "  %s %s\n", program, line)
	}
	if len(c.nodes) >= 3 {
		b.WriteString(killAdvice(goos, leader.PID))
	}
	page := c.nodes[0]
	if page.config.ID == leader.ID { // the user may kill the leader next
		page = c.nodes[len(c.nodes)-1]
	}
	if c.files == (secure.Options{}) {
		fmt.Fprintf(&b, "In a browser http://%s/ shows the cluster and its data.\n", page.config.Admin)
	} else {
		fmt.Fprintf(&b, "https://%s/ shows the cluster to a browser or curl with the client certificate above "+
			"(docs/operations/security/ports.md).\n", page.config.Admin)
	}
	if etcd := c.etcdEndpoints(); etcd != "" {
		fmt.Fprintf(&b, "etcd clients can connect to %s; for etcdctl:%s", etcd, inlineExports(goos, c.etcdVariables()))
	}
	fmt.Fprintf(&b, "Ctrl-C stops the nodes; their data stays in %s\n\n", c.dir)
	return b.String()
}

func (c *cluster) endpoints() string {
	var all []string
	for _, n := range c.nodes {
		all = append(all, n.config.Client)
	}
	return strings.Join(all, ",")
}

// watchInterval is how often dev checks for nodes that were started outside of it.
const watchInterval = 500 * time.Millisecond

// watch reports nodes that exit and restart, until ctx is done or the output can't be written.
func (c *cluster) watch(ctx context.Context) error {
	tick := time.NewTicker(watchInterval)
	defer tick.Stop()
	for hungUp := false; ; {
		if hungUp && c.onTerminal && !hasTerminal() {
			return nil // The terminal was closed, possibly just after the signal.
		}
		var err error
		select {
		case <-ctx.Done():
			return nil
		case <-c.hangups:
			hungUp = true
			c.reloadNodes()
		case e := <-c.exits:
			e.node.running = false
			_, err = fmt.Fprintf(c.out, "%s has ended: %s; start it again with: %s\n",
				e.node.config.ID, e.reason(), e.node.restartLine())
		case <-tick.C:
			err = c.detectExternalNodes(ctx)
		}
		if err != nil {
			return err
		}
	}
}

// reloadNodes passes SIGHUP on to the nodes that this process has started.
func (c *cluster) reloadNodes() {
	for _, n := range c.nodes {
		if n.running {
			_ = n.cmd.Process.Signal(syscall.SIGHUP) // If it has just ended, that is reported.
		}
	}
}

// detectExternalNodes detects when nodes are started outside of dev, and when those exit.
func (c *cluster) detectExternalNodes(ctx context.Context) error {
	var down []*child
	for _, n := range c.nodes {
		if !n.running {
			down = append(down, n)
		}
	}
	if down == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	nodes, _ := c.client.Status(ctx) // if none answers, none was started
	for _, n := range down {
		i := slices.IndexFunc(nodes, func(s client.NodeStatus) bool { return s.Endpoint == n.config.Client })
		if i < 0 || errors.Is(nodes[i].Err, context.DeadlineExceeded) || errors.Is(nodes[i].Err, context.Canceled) {
			continue
		}
		var err error
		switch pid := nodes[i].PID; {
		case pid == n.externalPID:
			continue
		case pid != 0:
			n.externalPID = pid
			_, err = fmt.Fprintf(c.out, "%s is up again pid=%d\n", n.config.ID, pid)
		default:
			n.externalPID = 0
			_, err = fmt.Fprintf(c.out, "%s has ended; start it again with: %s\n", n.config.ID, n.restartLine())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// stopWait is how long the nodes may take to shut down cleanly.
const stopWait = 8 * time.Second

// stop stops the nodes that this process has started, and waits for them.
func (c *cluster) stop() {
	for _, n := range c.nodes {
		n.stop()
	}
	deadline := time.NewTimer(stopWait)
	defer deadline.Stop()
	for _, n := range c.nodes {
		if !n.running {
			continue
		}
		select {
		case <-n.done:
		case <-deadline.C:
			deadline.Reset(0) // the deadline has passed for the other nodes too
			_, _ = fmt.Fprintf(c.out, "%s does not stop; killing it\n", n.config.ID)
			n.kill()
		}
	}
	var left []string
	for _, n := range c.nodes {
		if n.externalPID != 0 {
			left = append(left, fmt.Sprintf("%s (pid %d)", n.config.ID, n.externalPID))
		}
	}
	if left != nil {
		_, _ = fmt.Fprintf(c.out, "left running, as it was started elsewhere: %s\n", strings.Join(left, ", "))
	}
}
