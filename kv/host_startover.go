package kv

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// nodeRun has the jobs of one of the host's successive nodes.
type nodeRun struct {
	// closing and running end with the host's phases, or when the host starts over.
	closing, running phase
	jobs             sync.WaitGroup
}

func (h *Host) beginRun() {
	h.run.Store(&nodeRun{closing: h.closing.part(), running: h.running.part()})
}

// nodeClosing returns a context that ends when the current node begins to close.
func (h *Host) nodeClosing() context.Context { return h.run.Load().closing.ctx }

// goWithNode is Go for a job that ends with the current node.
func (h *Host) goWithNode(name string, job func(ctx context.Context) error) {
	run := h.run.Load()
	h.startJob(&run.jobs, run.closing, run.running, name, job)
}

// startOver sets the node's data aside, and continues with an empty node of the same name. It does not block, and
// does nothing while the host is starting over or closing, or after a failure to start over. A node whose restore was
// interrupted keeps its directory instead, because that may be past the restore's commit point.
func (h *Host) startOver(reason string) {
	o := &h.opts.Node
	if h.opts.Archive.RestoreIfEmpty && !o.RestoresAsFounder() && !o.Join && o.Replace == "" {
		return // The node is alone, and its restore would need the directory unlocked.
	}
	if h.Node() == nil || h.startingOver.Swap(true) {
		return
	}
	h.startJob(&h.jobs, h.closing, h.running, "start over", func(context.Context) error {
		select {
		case h.opening <- struct{}{}:
			defer func() { <-h.opening }()
		case <-h.closing.ctx.Done(): // Close holds the lock while it waits for this job.
		}
		if h.closing.ctx.Err() != nil {
			return nil
		}
		err := h.replaceNode(reason)
		if err == nil {
			h.startingOver.Store(false)
			return nil
		}
		if h.closing.ctx.Err() == nil {
			h.monitor.Fail(fmt.Sprintf("could not start over (%s); restart the node: %v", reason, err))
		}
		h.graceful.end() // No node is left to shut down.
		h.beginClosingNode()
		return errors.Join(err, h.closeNode(), h.Node().Internal().Succession.Close())
	})
}

// replaceNode does the work of startOver. REQUIRES: opening.
func (h *Host) replaceNode(reason string) error {
	old := h.Node()
	succession := old.Internal().Succession
	setsAside := !old.Internal().Loader.WasInterrupted()
	h.beginClosingNode()
	succession.Retire(old, h.declares)
	if setsAside {
		h.log.Warn("this node sets its data aside, and starts over as an empty node", "reason", reason,
			"dir", filepath.Join(h.opts.Node.Dir, datadir.AsideDir))
		confirmed := h.confirmReplicas()
		h.drain(old)
		if h.archiver != nil {
			h.archiver.Finish(h.graceful.ctx, confirmed)
		}
	}
	h.closeRetired()
	if setsAside {
		if err := h.awaitSpace(func() error { return h.setAside(old) }); err != nil {
			return err
		}
	}
	return h.awaitSpace(func() error {
		last := h.Node()
		h.beginRun()
		err := h.openWith(succession.Open)
		if lacksSpace(err) {
			h.beginClosingNode()
			if n := h.Node(); n != last {
				succession.Retire(n, h.declares)
			}
			h.closeRetired()
		}
		return err
	})
}

// closeRetired closes a node that another one follows. REQUIRES: opening.
func (h *Host) closeRetired() {
	if err := h.closeNode(); err != nil {
		h.log.Warn("the node did not close cleanly before it started over", "err", err)
	}
	h.forgetCreated()
}

func (h *Host) setAside(old *node.Node) error {
	if err := old.Internal().Succession.SetAside(old); err != nil || h.opts.Node.FS == nil {
		return err
	}
	err := h.factory.Discard() // Pebble's files may be on another file system, where they have not moved.
	if err == nil {
		err = h.factory.RemoveDiscarded()
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// spacePoll is how often a node that starts over tries again on a full disk.
const spacePoll = time.Second

func lacksSpace(err error) bool {
	return errors.Is(err, ledger.ErrNoSpace) || errors.Is(err, statemachine.ErrNoSpace) || errors.Is(err, syscall.ENOSPC)
}

// awaitSpace repeats a step of replaceNode while the disk is full. A restart of the process would not help.
func (h *Host) awaitSpace(step func() error) error {
	for first := true; h.closing.ctx.Err() == nil; first = false {
		err := step()
		if !lacksSpace(err) {
			return err
		}
		why := fmt.Sprintf("the node starts again once its disk has space: %v", err)
		h.monitor.Archive.Loading.Store(new(func() string { return why }))
		if first {
			h.log.Error(why)
		}
		_ = clock.Sleep(h.closing.ctx, spacePoll)
	}
	return ErrClosed
}

// beginClosingNode makes the host unready. Afterwards the node starts no job and publishes no group.
func (h *Host) beginClosingNode() {
	h.following.Store(false)
	h.mu.Lock()
	h.run.Load().closing.end()
	h.mu.Unlock()
	h.publishing.Lock()
	defer h.publishing.Unlock()
	h.monitor.ResetGroups()
}

// closeNode closes the node and its engines, and waits for its jobs. REQUIRES: opening.
func (h *Host) closeNode() error {
	run := h.run.Load()
	run.running.end()
	err := h.Node().Close()
	run.jobs.Wait()
	h.archiver = nil
	return errors.Join(err, h.factory.Close())
}

// forgetCreated removes the groups that were created at run time. The declared ones stay listed, as the program
// may ask for their handles at any time.
func (h *Host) forgetCreated() {
	created := func(g HostedGroup) bool { return !h.declares(g.ID) }
	for _, g := range h.Groups() {
		if created(g) && g.Store != nil {
			g.Store.implicit.Close(h.nodeClosing())
			defer h.stores.update(g.Name)
		}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.groups = slices.DeleteFunc(h.groups, created)
	h.byName = nil
}

// acrossNodes calls wait with the host's node, and again with the next one if the host starts over meanwhile.
func (h *Host) acrossNodes(ctx context.Context, wait func(*node.Node) error) error {
	for {
		if !h.startingOver.Load() {
			n := h.Node()
			err := wait(n)
			if !h.startingOver.Load() && h.Node() == n {
				return err
			}
		}
		if h.closing.ctx.Err() != nil || h.graceful.ctx.Err() != nil {
			return ErrClosed
		}
		if err := clock.Sleep(ctx, catchUpPoll); err != nil {
			return fmt.Errorf("kv: the node is starting over (gave up waiting: %w)", err)
		}
	}
}
