package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/harness/chaos/proxy"
	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
	"github.com/ledgerkv/ledgerkv/kv"
)

// regionOf has the region of each node, and roundTrips the distances between the regions.
var (
	regionOf   = [...]int{0, 0, 1, 1, 2}
	roundTrips = [3][3]time.Duration{
		{0, 80 * time.Millisecond, 250 * time.Millisecond},
		{80 * time.Millisecond, 0, 170 * time.Millisecond},
		{250 * time.Millisecond, 170 * time.Millisecond, 0},
	}
)

// planVariable is the environment variable that makes this program a node. It holds a plan as JSON.
const planVariable = "LEDGERKV_REGIONS_PLAN"

// plan tells a node's process what to do.
type plan struct {
	Node        kv.NodeID
	Dir, Listen string
	Peers       []kv.Peer
	RoundTrips  map[kv.NodeID]time.Duration
	For         time.Duration
}

func main() {
	duration := flag.Duration("for", 30*time.Second, "how long the workloads run")
	flag.Parse()
	var err error
	switch encoded := os.Getenv(planVariable); {
	case encoded != "":
		err = runNode(encoded)
	case flag.NArg() > 0 || *duration <= 0:
		err = errors.New("expected only the flag -for, with a time above 0")
	default:
		err = drill(*duration)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "regions:", err)
		os.Exit(1)
	}
}

func drill(duration time.Duration) error {
	dir, err := os.MkdirTemp("", "regions")
	if err != nil {
		return err
	}
	ports, err := testproc.Reserve(len(regionOf))
	if err != nil {
		return err
	}
	defer ports.Release()
	network := proxy.New()
	defer network.Close()
	plans, err := makePlans(network, dir, ports.First, duration)
	if err != nil {
		return err
	}
	if err := runNodes(plans, duration); err != nil {
		return fmt.Errorf("%w\nkept: %s", err, dir)
	}
	fmt.Printf("passed: no error and no election in %v\n", duration)
	return os.RemoveAll(dir)
}

// makePlans puts a proxy in front of each node, and sets the delays.
func makePlans(network *proxy.Network, dir string, firstPort int, duration time.Duration) ([]plan, error) {
	plans := make([]plan, len(regionOf))
	peers := make([]kv.Peer, len(regionOf))
	for i := range plans {
		name := fmt.Sprint("n", i+1)
		listen := testproc.Loopback(firstPort + i)
		front, err := network.Front(name, listen)
		if err != nil {
			return nil, err
		}
		peers[i] = kv.Peer{ID: kv.NodeID(name), Address: front}
		plans[i] = plan{Node: kv.NodeID(name), Dir: filepath.Join(dir, name), Listen: listen, Peers: peers,
			RoundTrips: map[kv.NodeID]time.Duration{}, For: duration}
	}
	for i, from := range plans {
		for j, to := range plans {
			roundTrip := roundTrips[regionOf[i]][regionOf[j]]
			from.RoundTrips[to.Node] = roundTrip
			network.Link(string(from.Node), string(to.Node)).SetDelay(roundTrip/2, 0)
		}
	}
	return plans, nil
}

// runNodes starts the processes, and waits until each has reported its success or one has failed.
func runNodes(plans []plan, duration time.Duration) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	outcomes := make(chan error, len(plans))
	for _, p := range plans {
		encoded, err := json.Marshal(p)
		if err != nil {
			return err
		}
		command := exec.Command(program)
		command.Env = append(os.Environ(), planVariable+"="+string(encoded))
		stdout, err := command.StdoutPipe()
		if err != nil {
			return err
		}
		process, err := testproc.Launch(command, p.Dir+".log")
		if err != nil {
			return err
		}
		defer process.Kill()
		go func() { outcomes <- printReport(p.Node, json.NewDecoder(stdout)) }()
	}
	overdue := time.After(duration + 5*time.Minute)
	for range plans {
		select {
		case err := <-outcomes:
			if err != nil {
				return err
			}
		case <-overdue:
			return errors.New("a node has not reported 5 min after the end")
		}
	}
	return nil
}

func printReport(node kv.NodeID, output *json.Decoder) error {
	var r report
	if err := output.Decode(&r); err != nil {
		return fmt.Errorf("%s ended without a report: %w", node, err)
	}
	if r.Error != "" {
		return fmt.Errorf("%s: %s", node, r.Error)
	}
	fmt.Printf("%s: %s\n", node, r.Summary)
	return nil
}
