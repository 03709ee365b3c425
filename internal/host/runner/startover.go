package runner

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/clock"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/host/handover"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/statemachine"
)

// StartOver sets the node's data aside, and continues with an empty node of the same name. It does not block, and
// does nothing while the host is starting over or closing, or after a failure to start over. A node whose restore was
// interrupted keeps its directory instead, because that may be past the restore's commit point.
func (r *Runner) StartOver(reason string) {
	o := r.Settings
	if r.Archive.Archive.RestoreIfEmpty && !o.RestoresAsFounder() && !o.Join && o.Replace == "" {
		return // The node is alone, and its restore would need the directory unlocked.
	}
	if r.Life.Node() == nil || r.startingOver.Swap(true) {
		return
	}
	r.Life.Go("start over", func(context.Context) error {
		select {
		case r.opening <- struct{}{}:
			defer func() { <-r.opening }()
		case <-r.Life.Closing().Done(): // Close holds the lock while it waits for this job.
		}
		if r.Life.Closing().Err() != nil {
			return nil
		}
		err := r.replaceNode(reason)
		if err == nil {
			r.startingOver.Store(false)
			return nil
		}
		if r.Life.Closing().Err() == nil {
			r.Monitor.Fail(fmt.Sprintf("could not start over (%s); restart the node: %v", reason, err))
		}
		r.Life.EndGraceful() // No node is left to shut down.
		r.beginClosingNode()
		return errors.Join(err, r.closeNode(), r.Life.Node().Succession.Close())
	})
}

// replaceNode does the work of StartOver. REQUIRES: opening.
func (r *Runner) replaceNode(reason string) error {
	old := r.Life.Node()
	succession := old.Succession
	setsAside := !old.Loader.WasInterrupted()
	r.beginClosingNode()
	succession.Retire(old, r.Groups.Declares)
	if setsAside {
		r.Log.Warn("this node sets its data aside, and starts over as an empty node", "reason", reason,
			"dir", filepath.Join(r.Settings.Dir, datadir.AsideDir))
		confirmed := r.confirmReplicas()
		handover.FinishWrites(r.Life.Graceful(), old, r.Log)
		if r.archiver != nil {
			r.archiver.Finish(r.Life.Graceful(), confirmed)
		}
	}
	r.closeRetired()
	if setsAside {
		if err := r.awaitSpace(func() error { return r.setAside(old) }); err != nil {
			return err
		}
	}
	return r.awaitSpace(func() error {
		last := r.Life.Node()
		r.Life.BeginNode()
		err := r.openWith(succession.Open)
		if lacksSpace(err) {
			r.beginClosingNode()
			if n := r.Life.Node(); n != last {
				succession.Retire(n, r.Groups.Declares)
			}
			r.closeRetired()
		}
		return err
	})
}

// closeRetired closes a node that another one follows. REQUIRES: opening.
func (r *Runner) closeRetired() {
	if err := r.closeNode(); err != nil {
		r.Log.Warn("the node did not close cleanly before it started over", "err", err)
	}
	r.Groups.ForgetCreated()
}

func (r *Runner) setAside(old *instance.Node) error {
	if err := old.Succession.SetAside(old); err != nil || r.Settings.FS == nil {
		return err
	}
	err := r.factory.Discard() // Pebble's files may be on another file system, where they have not moved.
	if err == nil {
		err = r.factory.RemoveDiscarded()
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
func (r *Runner) awaitSpace(step func() error) error {
	for first := true; r.Life.Closing().Err() == nil; first = false {
		err := step()
		if !lacksSpace(err) {
			return err
		}
		why := fmt.Sprintf("the node starts again once its disk has space: %v", err)
		r.Monitor.Archive.Loading.Store(new(func() string { return why }))
		if first {
			r.Log.Error(why)
		}
		_ = clock.Sleep(r.Life.Closing(), spacePoll)
	}
	return node.ErrClosed
}

// beginClosingNode makes the host unready. Afterwards the node starts no job and publishes no group.
func (r *Runner) beginClosingNode() {
	r.Life.BeginClosingNode()
	r.Groups.AwaitPublished() // A group that is being published would otherwise return to the monitor.
	r.Monitor.ResetGroups()
}

// closeNode closes the node and its engines, and waits for its jobs. REQUIRES: opening.
func (r *Runner) closeNode() error {
	err := r.Life.CloseNode()
	r.archiver = nil
	return errors.Join(err, r.factory.Close())
}
