//go:build unix

package kvtest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// ProcessOptions configure Processes. Zero values mean the defaults.
type ProcessOptions struct {
	// Engine selects the store's engine, and Seed determines the faults of [Processes.RunFaults].
	// The default engine is kv.BTree. The default seed is the environment variable KVTEST_SEED, or
	// else a random seed.
	Engine kv.EngineKind
	Seed   uint64
	// Command returns the command that runs a node, such as your own service. Command is called
	// each time that a node starts. The program must serve the store "kv" at the address
	// ProcessConfig.Client, without TLS. It must exit on SIGTERM. By default the test binary runs
	// the nodes, so TestMain must call Main.
	Command func(ProcessConfig) *exec.Cmd
}

// ProcessConfig describes the node that a process has to run. It is passed to
// ProcessOptions.Command.
type ProcessConfig struct {
	ID kv.NodeID
	// Dir is the node's data directory, which is kept across restarts.
	Dir string
	// Peers lists all nodes, including this one. Client is the address of this node's client port.
	Peers  []kv.Peer
	Client string
	Engine kv.EngineKind
}

// Processes is a cluster whose nodes are operating system processes. They listen on loopback ports
// and keep their data in a temporary directory. The cluster needs a Unix system, and does not work
// inside testing/synctest. If the test fails, the end of each node's output is logged.
type Processes struct {
	t     testing.TB
	opts  ProcessOptions
	nodes []*process
}

// process is a node across its restarts.
type process struct {
	config ProcessConfig
	output string // the file of stdout and stderr
	// running is nil while the node is down.
	running *testproc.Process
	paused  bool
}

// NewProcesses starts a cluster of 1 or more processes, and waits until it has a leader.
func NewProcesses(t testing.TB, nodes int, opts ProcessOptions) *Processes {
	t.Helper()
	if nodes < 1 {
		t.Fatalf("kvtest: expected at least 1 node, found %d", nodes)
	}
	if opts.Command == nil && !mainCalled.Load() {
		t.Fatalf("kvtest: NewProcesses needs ProcessOptions.Command, or a TestMain that calls kvtest.Main")
	}
	opts.Seed = chooseSeed(t, opts.Seed)
	p, dir := &Processes{t: t, opts: opts}, t.TempDir()
	var peers []kv.Peer
	for i := range nodes {
		peers = append(peers, kv.Peer{ID: nodeID(i), Address: testproc.Address(t)})
	}
	for _, peer := range peers {
		config := ProcessConfig{ID: peer.ID, Dir: filepath.Join(dir, string(peer.ID)), Peers: peers,
			Client: testproc.Address(t), Engine: opts.Engine}
		p.nodes = append(p.nodes, &process{config: config, output: config.Dir + ".log"})
	}
	t.Cleanup(p.close)
	for i := range nodes {
		p.start(i)
	}
	for i := range nodes {
		p.awaitStore(i)
	}
	p.Leader()
	return p
}

func (p *Processes) close() {
	const loggedBytes = 4 << 10
	for i, n := range p.nodes {
		p.Crash(i)
		if output, err := os.ReadFile(n.output); err == nil && p.t.Failed() {
			p.t.Logf("kvtest: the output of %s ends with:\n%s", p.ID(i), output[max(0, len(output)-loggedBytes):])
		}
	}
}

// Size returns the number of nodes, running or not. Safe for concurrent use.
func (p *Processes) Size() int { return len(p.nodes) }

// ID returns the name of node i: "n1" for node 0, and so on. Safe for concurrent use.
func (p *Processes) ID(i int) kv.NodeID { return p.nodes[i].config.ID }

// Address returns the address of the client port of node i. Safe for concurrent use.
func (p *Processes) Address(i int) string { return p.nodes[i].config.Client }

// Client opens a remote client with all nodes as its endpoints. The client is closed when the test
// ends.
func (p *Processes) Client() *client.Client {
	p.t.Helper()
	var opts client.Options
	for i := range p.nodes {
		opts.Endpoints = append(opts.Endpoints, p.Address(i))
	}
	remote, err := client.Open(opts)
	if err != nil {
		p.t.Fatalf("kvtest: opening a client: %v", err)
	}
	p.t.Cleanup(func() { _ = remote.Close() }) // The test may have closed it.
	return remote
}

// Leader waits until a majority of the nodes follows one leader of the store "kv", and returns the
// leader's node number. The test fails if there is no such leader within a minute.
func (p *Processes) Leader() (leader int) {
	p.t.Helper()
	await(p.t, "waiting for a leader", func(ctx context.Context) error {
		if leader = p.agreedLeader(ctx); leader < 0 {
			<-time.After(10 * pollInterval) // Each attempt connects to every node.
			return errNoLeader
		}
		return nil
	})
	return leader
}

// agreedLeader returns the node that claims to lead and that a majority names as its leader, or -1.
func (p *Processes) agreedLeader(ctx context.Context) int {
	named, votes := make([]kv.NodeID, len(p.nodes)), map[kv.NodeID]int{}
	for i := range p.nodes {
		if store, err := p.storeStatus(ctx, i); err == nil {
			named[i] = kv.NodeID(store.Leader)
			votes[named[i]]++
		}
	}
	for i, leader := range named {
		if leader == p.ID(i) && votes[leader] > len(p.nodes)/2 {
			return i
		}
	}
	return -1
}

// Restart starts node i with its existing data directory. If the node is running, it is stopped
// first. Restart waits until the node has opened its store.
func (p *Processes) Restart(i int) {
	p.t.Helper()
	p.Stop(i)
	p.start(i)
	p.awaitStore(i)
}

func (p *Processes) start(i int) {
	p.t.Helper()
	n := p.nodes[i]
	command := p.opts.Command
	if command == nil {
		command = testBinary
	}
	running, err := testproc.Launch(command(n.config), n.output)
	if err != nil {
		p.t.Fatalf("kvtest: starting %s: %v", p.ID(i), err)
	}
	n.running = running
}

func (p *Processes) awaitStore(i int) {
	p.t.Helper()
	await(p.t, fmt.Sprint("waiting for the store of ", p.ID(i)), func(ctx context.Context) error {
		_, err := p.storeStatus(ctx, i)
		select {
		case <-p.nodes[i].running.Done():
			p.t.Fatalf("kvtest: %s has ended while starting: %v", p.ID(i), p.nodes[i].running.Cmd.ProcessState)
		case <-time.After(5 * pollInterval):
		}
		return err
	})
}

// Stop sends SIGTERM to node i, if it is running, and waits until it has exited.
func (p *Processes) Stop(i int) {
	p.t.Helper()
	p.end(i, syscall.SIGTERM)
}

// Crash kills node i with SIGKILL, if it is running. Data that the node has written but not flushed
// survives, whereas [Cluster.Crash] can lose such data.
func (p *Processes) Crash(i int) {
	p.t.Helper()
	p.end(i, syscall.SIGKILL)
}

func (p *Processes) end(i int, signal syscall.Signal) {
	p.t.Helper()
	n := p.nodes[i]
	if n.running == nil {
		return
	}
	n.signal(signal)
	n.signal(syscall.SIGCONT)
	select {
	case <-n.running.Done():
		n.running = nil
	case <-time.After(waitLimit):
		p.t.Fatalf("kvtest: %s is still running %v after the signal %q", p.ID(i), waitLimit, signal)
	}
}

func (n *process) signal(s syscall.Signal) {
	n.paused = n.running != nil && s == syscall.SIGSTOP
	if n.running != nil {
		_ = n.running.Signal(s) // It fails only if the process has exited.
	}
}

// Pause suspends node i with SIGSTOP, until [Processes.Heal] is called. The node's connections stay
// open.
func (p *Processes) Pause(i int) { p.nodes[i].signal(syscall.SIGSTOP) }

// Heal resumes every node that [Processes.Pause] has suspended.
func (p *Processes) Heal() {
	for _, n := range p.nodes {
		n.signal(syscall.SIGCONT)
	}
}

// RunFaults injects random faults while the workloads run, as [Cluster.RunFaults] does, but its
// faults are [Processes.Crash], [Processes.Stop] and [Processes.Pause].
func (p *Processes) RunFaults(d time.Duration, workloads ...func(ctx context.Context)) {
	p.t.Helper()
	nodes := make([]int, p.Size())
	for i := range nodes {
		nodes[i] = i
	}
	faults := append(processFaults(p, nodes), fault{"pause", p.Pause, func(int) { p.Heal() }})
	run := faultRun{t: p.t, seed: p.opts.Seed, nodes: nodes, faults: faults}
	run.leader = func() int { return p.agreedLeader(context.Background()) }
	run.run(d, workloads)
	p.Leader()
}

// storeStatus asks node i alone for the state of its store.
func (p *Processes) storeStatus(ctx context.Context, i int) (model.GroupStatus, error) {
	if n := p.nodes[i]; n.running == nil || n.paused {
		return model.GroupStatus{}, errors.New("the node is down or paused")
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	conn, err := rpc.Dial(ctx, p.Address(i), rpc.ConnOptions{})
	if err != nil {
		return model.GroupStatus{}, err
	}
	defer conn.Close()
	var status rpc.NodeStatus
	if err := conn.Call(ctx, "", rpc.VerbStatus, &rpc.Empty{}, &status); err != nil {
		return model.GroupStatus{}, err
	}
	for _, g := range status.Groups {
		if g.Name == storeName && g.Role != "" {
			return g, nil
		}
	}
	return model.GroupStatus{}, fmt.Errorf("the node has not opened a store %q", storeName)
}
