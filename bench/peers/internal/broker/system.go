package broker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"

	"github.com/ledgerkv/ledgerkv/bench/peers/internal/trio"
	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
)

// System is the broker as a load.System.
type System struct {
	// suffix ends the name of a variant, and about describes it.
	suffix, about string
	// timers and topics are how many of each are added before the measurement.
	timers, topics int
	// spread sends to the added topics.
	spread bool
	// program is a broker that is already built. By default the one in this tree is built.
	program string
}

// baselineVariable names the broker program of another commit.
const baselineVariable = "LEDGERKV_BENCH_BROKER"

// Systems returns the broker and its variants.
func Systems() []load.System {
	all := []load.System{
		System{},
		System{suffix: "-timers", timers: 100_000, about: "100,000 timer messages of 1 KiB are pending"},
		System{suffix: "-topics", topics: 10_000, about: "10,000 other topics have a message each"},
		System{suffix: "-spread", topics: 10_000, spread: true,
			about: "instead, sends go to 10,000 topics in turn, and are not consumed"},
	}
	if program := os.Getenv(baselineVariable); program != "" {
		all = append(all, System{suffix: "-baseline", program: program, about: "the program " + program})
	}
	return all
}

// Info describes the system.
func (s System) Info() load.Info {
	info := load.Info{
		Name: "ledgerkv-broker" + s.suffix, Family: "ledgerkv", Variant: true, Version: "examples/broker",
		Flushes: "a quorum, fdatasync", Durable: true,
		Settings: []string{
			fmt.Sprintf("called over RocketMQ's protocol; an append is a message to one of %d queues", queues),
			fmt.Sprintf("a consumer pulls all messages meanwhile; producers wait when it is %d behind", maxLag),
			fmt.Sprintf("the process of the producers and the consumer has GOGC=%d", gcPercent),
		},
		Shapes: []load.Shape{load.ThreeProcessesRemote},
		Kinds:  []load.Kind{load.Append, load.LogGet},
	}
	if s.about != "" {
		info.Settings = append(info.Settings, s.about)
	}
	if s.spread {
		info.Kinds = []load.Kind{load.Append}
	}
	return info
}

// gcPercent is for the measuring process. It holds nothing but the clients, so its heap is so small
// that the default would collect it after every few thousand messages.
const gcPercent = 400

// The purposes of a broker's addresses. All brokers share the first one's master address.
const (
	forClients = iota
	forPeers
	forMaster
	purposes
)

func specsOf(setup load.Setup) ([]trio.Spec, error) {
	if setup.Shape != load.ThreeProcessesRemote || !setup.Log {
		return nil, load.ErrUnsupported
	}
	return trio.Specs(setup, 3, purposes, "")
}

// Start starts a cluster on the data in setup.Dir.
func (s System) Start(ctx context.Context, setup load.Setup) (load.Cluster, error) {
	specs, err := specsOf(setup)
	if err != nil {
		return nil, err
	}
	master := specs[0].Address(forMaster)
	program, settings := s.program, "masterAddress="+master+"\n"
	if program == "" {
		// Only the ports in the file are known to be free. Older brokers do not have this key.
		settings += "listenVIPPort=false\n"
		if program, err = build(ctx); err != nil {
			return nil, err
		}
	}
	debug.SetGCPercent(gcPercent)
	c := newCluster()
	for _, spec := range specs {
		if err := c.start(exec.Command(program), spec, settings); err != nil {
			return nil, errors.Join(err, c.Close())
		}
	}
	c.connect(master, setup.RemoteClients())
	if err := s.prepare(ctx, c); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

func (s System) prepare(ctx context.Context, c *cluster) error {
	if err := c.begin(ctx); err != nil {
		return err
	}
	names, err := c.addTopics(ctx, s.topics)
	if err != nil {
		return err
	}
	if s.spread {
		c.spread = names
	}
	return c.addTimers(ctx, s.timers)
}

// build builds the broker into the user's cache directory, unless it is up to date there.
func build(ctx context.Context) (program string, err error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("broker: %w", err)
	}
	return testproc.Broker.Build(ctx, filepath.Join(cache, "ledgerkv-bench"))
}

const configuration = `brokerName=broker-a
enableDLegerCommitLog=true
dLegerGroup=bench
dLegerSelfId=n%d
dLegerPeers=%s
bindAddress=%[3]s
brokerIP1=%[3]s
listenPort=%s
storePathRootDir=%s
cleanFileForciblyEnable=false
`

// start starts a broker with additional settings. Its configuration and its log are in its directory.
func (c *cluster) start(cmd *exec.Cmd, s trio.Spec, settings string) error {
	var peers []string
	for i, addresses := range s.Addresses {
		peers = append(peers, fmt.Sprintf("n%d-%s", i, addresses[forPeers]))
	}
	host, port, err := net.SplitHostPort(s.Address(forClients))
	if err != nil {
		return err
	}
	file := filepath.Join(s.Dir, "broker.conf")
	text := fmt.Sprintf(configuration, s.Node, strings.Join(peers, ";"), host, port, filepath.ToSlash(s.Dir))
	if err := os.WriteFile(file, []byte(text+settings), 0o644); err != nil {
		return err
	}
	log, err := os.Create(filepath.Join(s.Dir, "broker.log"))
	if err != nil {
		return err
	}
	defer log.Close()
	cmd.Args, cmd.Stdout, cmd.Stderr = append(cmd.Args, "-c", file), log, log
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("broker: starting n%d: %w", s.Node, err)
	}
	c.processes = append(c.processes, cmd)
	return nil
}
