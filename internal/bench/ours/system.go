package ours

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerkv/ledgerkv/internal/bench/delay"
	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/bank"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/indexed"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/partitions"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/placed"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/standby"
	"github.com/ledgerkv/ledgerkv/internal/bench/workloads/workqueue"
	"github.com/ledgerkv/ledgerkv/internal/benchclient"
	"github.com/ledgerkv/ledgerkv/kv"
)

// coordinating are the operations that need leases.
var coordinating = []load.Kind{load.Lock, load.SessionPut, load.Coordinate, load.Transfer, load.Mirror}

// System is LedgerKV on one of its engines.
type System struct {
	name   string
	engine kv.EngineKind
}

// Systems returns LedgerKV with the in-memory engine, named ledgerkv, and with the on-disk engine,
// named ledgerkv-pebble. Then follow ledgerkv-voters and ledgerkv-spares, which are in memory and
// have automatic membership, with no spares and with seven. The last is ledgerkv-whileleader.
func Systems() []load.System {
	engines := []load.System{&System{"ledgerkv", kv.BTree}, &System{"ledgerkv-pebble", kv.Pebble}}
	return slices.Concat(engines, automaticSystems(), []load.System{whileLeader{&System{whileLeaderName, kv.BTree}}})
}

// Info describes the system.
func (s *System) Info() load.Info {
	var ofEngine []load.Kind
	if s.engine == kv.Pebble {
		ofEngine = []load.Kind{indexed.UncachedRead}
	}
	return load.Info{
		Name: s.name, Family: "ledgerkv", Version: Version(), Durable: true,
		Flushes: "a quorum, fdatasync",
		Counts: "fdatasync of files and fsync of directories, counted in LedgerKV's own file layer, all nodes; " +
			"those of Pebble's tables are not in it",
		Settings: []string{"engine: " + string(s.engine), "everything else by default",
			fmt.Sprintf("remote shapes: %d clients share the callers; in notify each watcher has its own",
				load.Setup{}.RemoteClients()),
			"candidates call Store.WhileLeading",
			"embedded gets copy key and value into the caller's buffer (Store.GetInto)",
			fmt.Sprintf("reads by lease, in the workload that has them: a lease of %v", lease),
			"snapshot and catch-up: segments of 1 MiB, a snapshot every 4 MiB of log, 1 MiB of log kept"},
		Shapes: []load.Shape{
			load.ThreeNodes, load.ThreeNodesRemote, load.ThreeNodesRemoteTLS, load.ThreeProcesses,
			load.ThreeProcessesRemote, load.ThreeProcessesRemoteTLS, load.OneNode, load.OneNodeRemote,
		},
		Kinds: slices.Concat(benchclient.Kinds, rowKinds, bulkKinds, streamKinds, coordinating, ofEngine,
			[]load.Kind{indexed.Insert, indexed.Query, indexed.Read, indexed.FollowerRead, load.StoreUpdate, bank.TPCB},
			[]load.Kind{load.IndexedPut, load.HandlePut, standby.Campaign}, expiringKinds,
			[]load.Kind{indexed.FirstUse, partitions.Produce, partitions.Fetch, partitions.Poll},
			[]load.Kind{load.Backup, load.Count, load.DeletePrefix, workqueue.Work, workqueue.Wait, workqueue.Retry}),
		Groups: true, Operable: true, Delays: true,
	}
}

// Version returns LedgerKV's module version, or the revision of the source tree.
func Version() string { return benchclient.Version() }

// Start starts a cluster; see load.System.
func (s *System) Start(ctx context.Context, setup load.Setup) (load.Cluster, error) {
	if setup.Shape == placed.Shape {
		return s.startPlaced(ctx, setup)
	}
	nodes, processes := 3, 0
	shape, secured := setup.Shape.Plain()
	switch shape {
	case load.ThreeNodes, load.ThreeNodesRemote:
	case load.ThreeProcesses:
		processes = 2
	case load.ThreeProcessesRemote:
		processes = 3
	case load.OneNode, load.OneNodeRemote:
		nodes = 1
	default:
		return nil, load.ErrUnsupported
	}
	c := &cluster{system: s.name, shape: setup.Shape, clients: setup.RemoteClients()}
	at, err := c.ports(nodes)
	if err != nil {
		return nil, err
	}
	remote := shape == load.ThreeNodesRemote || shape == load.ThreeProcessesRemote || shape == load.OneNodeRemote
	for i, p := range at {
		c.seats = append(c.seats, &memberSlot{apart: i >= nodes-processes, spec: spec{
			ID: p.ID, Dir: filepath.Join(setup.Dir, p.ID), Peers: at, Engine: string(s.engine),
			Groups: max(setup.Groups, 1), Log: setup.Log, Lease: setup.Lease, SmallLog: setup.SmallLog,
			Serve: remote || processes > 0,
		}})
	}
	archive := filepath.Join(setup.Dir, "archive")
	for i, seat := range c.seats {
		seat.spec.History = setup.History
		seat.spec.CacheBytes = setup.CacheBytes
		if setup.Archive {
			seat.spec.Archive = archive
		}
		if (setup.Delay > 0 || setup.Partitions) && nodes > 1 {
			relay, err := delay.Listen(at[i].Peer, setup.Delay)
			if err != nil {
				return nil, errors.Join(err, c.Close())
			}
			c.relays = append(c.relays, relay)
			seat.spec.Hidden = relay.Target
		}
	}
	if secured {
		if c.identity, err = certify(filepath.Join(setup.Dir, "certs"), c.seats); err != nil {
			return nil, errors.Join(err, c.Close())
		}
	}
	if err = c.start(ctx, remote); err == nil && setup.Archive {
		err = awaitArchive(ctx, archive)
	}
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// OpenNode opens a member in a process of its own; see load.NodeServer.
func (s *System) OpenNode(_ context.Context, text string) (load.Node, error) {
	var what spec
	if err := json.Unmarshal([]byte(text), &what); err != nil {
		return nil, fmt.Errorf("ours: expected what node to be as JSON: %w", err)
	}
	m, err := openMember(what)
	if err != nil {
		return nil, err
	}
	return nodeProcess{m, s.name, &standby.Candidate{}}, nil
}

// The questions to a member in a process of its own.
const (
	askFlushes  = "flushes"
	askMemory   = "memory"
	askStall    = "stall"
	askUnstall  = "unstall"
	askLeads    = "leads"
	askCommit   = "committed"
	askApplied  = "applied"
	askCampaign = "campaign"
	askShare    = "share" // followed by a share of a step of the bank
	answerDone  = "done"
	answerLeads = "yes"
)

// nodeProcess answers the parent process's questions about a member.
type nodeProcess struct {
	*member
	system    string
	candidate *standby.Candidate
}

// Ask answers one of the questions.
func (p nodeProcess) Ask(question string) string {
	g := p.groups[0]
	question, argument, _ := strings.Cut(question, " ")
	switch question {
	case askShare:
		answer, err := p.answerShare(argument)
		if err != nil {
			return strconv.Quote(err.Error())
		}
		return string(answer)
	case askCampaign:
		if e := election(p.system, g.store); e != nil {
			return p.candidate.Answer(e)
		}
	case askFlushes:
		return strconv.FormatUint(p.fs.flushes.Load(), 10)
	case askMemory:
		return strconv.FormatUint(load.HeldMemory(), 10)
	case askStall, askUnstall:
		p.fs.gate.set(question == askStall)
	case askLeads:
		if g.Role().Ready {
			return answerLeads
		}
	case askCommit:
		return strconv.FormatUint(uint64(g.Committed()), 10)
	case askApplied:
		return strconv.FormatUint(uint64(g.Applied()), 10)
	}
	return answerDone
}

// Close closes the member.
func (p nodeProcess) Close() error {
	defer p.candidate.Stop() // It would wait to resign while the other members are closing too.
	return p.close()
}
