package kv

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
)

// Open opens the node and then its groups, one after the other. It blocks while their logs are
// recovered, but does not wait for a leader. Each group is served as soon as it is open.
//
// If this node's replica of a group is damaged, it is repaired from the other nodes and then
// opened. By default, Open waits at most 5 s for the repair. If the repair takes longer, Open
// continues without the group. The group stays closed until the repair is complete, and Host.Groups
// reports the damage. A group with no other replicas can't be repaired.
//
// If the damaged group has GroupOptions.Required set, Open waits for the whole repair. Open checks
// the repair once a minute, and fails if the repair is stuck.
//
// Open fails if all groups are damaged and none has another replica to repair it from. It also
// fails if the data directory is in use, belongs to another node or cluster, or holds a group that
// HostOptions.Groups omits. If ctx ends or the host is closed while Open is running, Open fails as
// soon as the current disk operation returns. The error of an interrupted Open wraps ErrClosed.
// Once Open has returned, ctx has no effect.
//
// Open also opens this node's groups from [Host.CreateGroup], and never fails because of one. It skips a group
// of HostOptions.Groups that was dropped, unless that is Required.
//
// Call Open only once. If Open fails, it closes the host.
func (h *Host) Open(ctx context.Context) error {
	if h.openCalled.Swap(true) {
		return errors.New("kv: Host.Open was called twice")
	}
	defer h.flushLog()
	stop := context.AfterFunc(ctx, h.closing.end)
	if ctx.Err() != nil {
		h.closing.end() // AfterFunc does so on another goroutine
	}
	err := h.open()
	if !stop() {
		err = fmt.Errorf("kv: the start was interrupted: %w: %w", ErrClosed, ctx.Err())
	}
	if err != nil {
		return errors.Join(err, h.Stop())
	}
	return nil
}

func (h *Host) open() error {
	h.opening <- struct{}{}
	defer func() { <-h.opening }()
	if h.closing.ctx.Err() != nil {
		return ErrClosed
	}
	return h.openWith(node.Open)
}

// openWith opens a node and its groups. REQUIRES: opening.
func (h *Host) openWith(open func(node.Options) (*node.Node, error)) error {
	n, err := h.openNode(open)
	if err != nil {
		return err
	}
	// Closing the node interrupts the recovery of a log. Host.close reports the error.
	stop := context.AfterFunc(h.closing.ctx, func() { _ = n.Close() })
	err = h.openGroups(n)
	if !stop() {
		return ErrClosed
	}
	return err
}

func (h *Host) openNode(open func(node.Options) (*node.Node, error)) (n *node.Node, err error) {
	opts := h.opts.Node
	if err := h.prepareRestore(&opts); err != nil {
		return nil, err
	}
	if err := h.guardBootstrap(&opts); err != nil {
		return nil, err
	}
	engines := EngineOptions{Dir: filepath.Join(opts.Dir, datadir.EnginesDir), Logger: h.log}
	h.memory.sizeEngines(&engines)
	engines.disk, _ = opts.FS.(pebbleDisk)
	if engines.disk != nil {
		engines.Dir = filepath.ToSlash(engines.Dir) // An in-memory disk has slashes on Windows too.
	}
	if h.factory, err = NewFactory(h.opts.Engine, engines); err != nil {
		return nil, err
	}
	n, err = open(opts)
	if errors.Is(err, syscall.EADDRINUSE) {
		err = &ListenError{Name: "peer", Address: h.opts.peerAddress(), Err: err}
	}
	if err != nil {
		return nil, err
	}
	h.listCreated(n)
	first := h.node.Swap(n) == nil
	h.awaitRestored(n)
	h.monitor.SetNode(n)
	h.goWithNode("watch the memory", h.watchMemory)
	if h.audit != nil && first { // Only now is it certain that no other process writes the file for this node.
		if err := h.audit.Start(); err != nil {
			return nil, err
		}
	}
	return n, errors.Join(h.checkOmittedGroups(n), h.updateFrontends())
}

func (h *Host) openGroups(n *node.Node) error {
	var damaged []error
	var repairing []int
	archiver := h.newArchiver(n)
	for i, opts := range h.opts.Groups {
		group, store, err := h.openGroup(n, h.groupOptions(i))
		archiver.Hold(group)
		if errors.As(err, new(*node.RepairingError)) {
			repairing = append(repairing, i)
		} else if _, corrupt := errors.AsType[*ledger.CorruptionError](err); corrupt && !opts.Required {
			h.log.Error("a group could not be opened; the others are served, /healthz fails",
				"group", opts.Name, "err", err)
			damaged = append(damaged, err)
		} else if err != nil && (opts.Required || !errors.Is(err, ErrGroupDropped)) {
			return err
		}
		if err := h.publishDeclared(i, group, store, err); err != nil {
			return err
		}
	}
	if len(damaged) == len(h.opts.Groups) {
		return fmt.Errorf("kv: no group could be opened: %w", errors.Join(damaged...))
	}
	follower := &catalogFollower{host: h, node: n, loader: h.newLoader(n), failed: map[node.GroupID]failedOpen{}}
	follower.update()
	h.following.Store(true)
	h.goWithNode("follow the catalog", follower.run)
	h.goWithNode("load groups from the archive", func(context.Context) error {
		follower.loader.Run(h.nodeClosing())
		return nil
	})
	n.StartJoin()
	if archiver.Start() {
		h.archiver = archiver
	}
	return h.openRepaired(n, repairing)
}

func (h *Host) openGroup(n *node.Node, opts GroupOptions) (group *node.Group, store *Store, err error) {
	if opts.Store {
		opts.Factory = h.factory
	}
	h.memory.sizeBuffers(&opts.GroupOptions)
	if group, err = n.OpenGroup(opts.GroupOptions); err != nil {
		return nil, nil, err
	}
	h.memory.shareTail(group)
	if opts.Store {
		if store, err = attach(group, opts.AttachOptions, h.log.With("group", group.Name())); err != nil {
			return nil, nil, err
		}
		store.host = h
		store.meter = h.monitor.NewMeter(group.ID())
		h.goWithNode("record the settings", store.recordSettings)
		if kept := h.hosted(opts.Name); kept.ID == opts.ID && kept.Store != nil {
			// The host has started over, and the program still has this store. Its group leads to the new replica.
			kept.Store.maintainer.Store(store.maintainer.Load())
			kept.Store.implicit.Reset() // The next cluster may not know the session.
			store = kept.Store
		}
	}
	h.goWithNode("log leader changes", func(ctx context.Context) error { return h.logLeaders(ctx, group) })
	return group, store, nil
}

// checkOmittedGroups refuses options that omit a group that has a replica in the directory. The
// group would silently lose this replica's vote.
func (h *Host) checkOmittedGroups(n *node.Node) error {
	opts := &h.opts.Node
	var err error
	var omitted []error
	for _, g := range n.Cluster().Groups {
		if !g.Local || g.Placement != nil || h.declares(g.ID) {
			continue
		}
		held := g.HeldGroup
		dir := filepath.Join(opts.Dir, datadir.GroupsDir, datadir.ReplicaName(held.ID))
		if opts.FS == nil {
			_, err = os.Stat(dir)
		} else {
			_, err = opts.FS.List(filepath.ToSlash(dir))
		}
		if !errors.Is(err, fs.ErrNotExist) {
			omitted = append(omitted, fmt.Errorf("kv: %s holds %s, %w: add it to the groups. If it is retired on "+
				"every node, remove %s; its id and name can't be used again", opts.Dir, held, ErrGroupOmitted, dir))
		}
	}
	return errors.Join(omitted...)
}

// ErrGroupOmitted means that the data directory holds a replica of a group that the options
// do not list. [Open] and [Host.Open] then return an error that wraps ErrGroupOmitted.
var ErrGroupOmitted = errors.New("which the configuration does not name")

// logLeaders logs each change of a group's leader.
func (h *Host) logLeaders(ctx context.Context, g *node.Group) error {
	log := h.log.With("group", g.Name())
	var last node.RoleState
	for {
		s, err := g.AwaitRole(ctx, last.Seq)
		switch {
		case err != nil || s.Err != nil:
			return nil // the node logs why a replica stops
		case s.Ready && !last.Ready:
			log.Info("this node leads the group and serves it", "term", s.Term)
		case s.Leader == "" && last.Leader != "" && s.Term > last.Term: // as in a handover
			log.Info("the group is changing its leader", "term", s.Term)
		case s.Leader == "" && last.Leader != "":
			log.Info("the group has no leader", "term", s.Term)
		case s.Leader != "" && s.Leader.Name() != h.opts.Node.ID && (s.Leader != last.Leader || s.Term != last.Term):
			log.Info("another node leads the group", "leader", s.Leader, "term", s.Term)
		}
		last = s
	}
}
