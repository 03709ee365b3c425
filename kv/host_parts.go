package kv

import (
	"cmp"
	"slices"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/api/handle"
	"github.com/ledgerkv/ledgerkv/internal/host/archiver"
	"github.com/ledgerkv/ledgerkv/internal/host/archiving"
	"github.com/ledgerkv/ledgerkv/internal/host/engines"
	"github.com/ledgerkv/ledgerkv/internal/host/hosted"
	"github.com/ledgerkv/ledgerkv/internal/host/lifetime"
	"github.com/ledgerkv/ledgerkv/internal/host/memory"
	"github.com/ledgerkv/ledgerkv/internal/host/ports"
	"github.com/ledgerkv/ledgerkv/internal/host/routing"
	"github.com/ledgerkv/ledgerkv/internal/host/runner"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
)

// This file connects a Host to its machinery in internal/host.

// assemble creates the host's parts, each after those that it uses.
func (h *Host) assemble() {
	opts := &h.opts
	h.memory = memory.Reserve(memory.Options{
		Node: opts.Node.ID, MemoryLimit: opts.MemoryLimit, CacheBytes: opts.CacheBytes, InMemory: opts.Engine == BTree,
		Log: h.log,
	})
	observer := h.newObserver()
	h.startMonitor()
	h.recorder = &recorder{observer: observer, monitor: h.monitor, log: h.log, traces: opts.Observe.Tracer != nil}

	up := upcalls{h}
	var declared []hosted.Settings
	for _, g := range opts.Groups {
		declared = append(declared, g.settings())
	}
	h.life = lifetime.New(h.log, h.memory.Heap)
	h.groups = hosted.NewList(declared, h.life, h.monitor, h.log, up)
	h.ports = ports.NewSet(h.life, h.log)
	h.router = routing.New(h.life, h.groups, routing.Options{
		Node: &opts.Node, Dial: opts.Dial, Local: up.localReplica, Log: h.log,
	})
	h.archive = &archiving.Link{
		Archive: archiver.Options(opts.Archive), Settings: &opts.Node, Cluster: h.clusterName(),
		OnDisk: opts.Engine == Pebble, Log: h.log, State: &h.monitor.Archive, Life: h.life, Groups: h.groups,
		Memory: h.memory, Host: up,
	}
	h.runner = runner.New(runner.Parts{
		Settings: &opts.Node, Engine: engines.Kind(opts.Engine), Log: h.log, Life: h.life, Groups: h.groups,
		Memory: h.memory, Ports: h.ports, Router: h.router, Archive: h.archive, Monitor: h.monitor, Audit: h.audit,
		Host: up,
	})
}

func (o *GroupOptions) settings() hosted.Settings {
	return hosted.Settings{
		GroupOptions: o.GroupOptions, Store: o.Store, Required: o.Required,
		KeepHistory: o.KeepHistory, HistoryBytes: o.HistoryBytes, LeaderOnly: o.LeaderOnly,
	}
}

// upcalls implements the interfaces through which the parts call what is above them. It keeps those methods out of
// the API of Host.
type upcalls struct{ h *Host }

// StoreChanged implements hosted.Listener.
func (u upcalls) StoreChanged(name string) { u.h.router.StoreChanged(name) }

// Published implements hosted.Listener.
func (u upcalls) Published(g hosted.Group) error { return u.h.catchUpWithReload(u.h.describe(g)) }

// UpdatePorts implements hosted.Listener.
func (u upcalls) UpdatePorts() error { return u.h.ports.Update() }

// PortNeeds implements hosted.Listener.
func (u upcalls) PortNeeds(name string) bool {
	return slices.ContainsFunc(u.h.opts.Frontends, func(f Frontend) bool {
		return f.Groups != nil && slices.Contains(f.Groups(u.h.opts), name)
	})
}

// Keep implements archiving.Host.
func (u upcalls) Keep() time.Duration { return u.h.Options().Archive.Keep }

// StartOver implements archiving.Host.
func (u upcalls) StartOver(reason string) { u.h.runner.StartOver(reason) }

// ReachableDB implements archiving.Host.
func (u upcalls) ReachableDB(name string) DB { return u.h.router.ReachableDB(name) }

// Settings implements opener.Host.
func (u upcalls) Settings(i int) hosted.Settings {
	return cmp.Or(u.h.reloaded.Load(), &u.h.opts).Groups[i].settings()
}

// Attach implements opener.Host.
func (u upcalls) Attach(group *replica.Group, s hosted.Settings) (hosted.Store, error) {
	opts := AttachOptions{KeepHistory: s.KeepHistory, HistoryBytes: s.HistoryBytes, LeaderOnly: s.LeaderOnly}
	store, err := attach(group, opts, u.h.log.With("group", group.Name()))
	if err != nil {
		return nil, err
	}
	store.host = u.h
	store.memory = u.h.memory
	store.recorder = u.h.recorder
	store.meter = u.h.monitor.NewMeter(group.ID())
	return hostedStore{store}, nil
}

// Addr implements opener.Host.
func (u upcalls) Addr(endpoint string) string { return u.h.Addr(endpoint) }

// PeerPortError implements runner.Host.
func (u upcalls) PeerPortError(cause error) error {
	return &ListenError{Name: "peer", Address: u.h.opts.peerAddress(), Err: cause}
}

// localReplica is routing.Options.Local.
func (u upcalls) localReplica(s hosted.Store) *handle.Replica {
	return s.(hostedStore).asReplica(u.h.router)
}
