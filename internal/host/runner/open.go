package runner

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"syscall"

	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/host/engines"
	"github.com/ledgerkv/ledgerkv/internal/host/opener"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/instance"
	"github.com/ledgerkv/ledgerkv/node"
)

// Open opens the host's first node and its groups, as kv.Host.Open describes. If ctx ends meanwhile, the host begins
// to close. Call it once.
func (r *Runner) Open(ctx context.Context) error {
	stop := context.AfterFunc(ctx, r.Life.BeginClosing)
	if ctx.Err() != nil {
		r.Life.BeginClosing() // AfterFunc does so on another goroutine
	}
	err := r.open()
	if !stop() {
		return fmt.Errorf("kv: the start was interrupted: %w: %w", node.ErrClosed, ctx.Err())
	}
	return err
}

func (r *Runner) open() error {
	r.opening <- struct{}{}
	defer func() { <-r.opening }()
	if r.Life.Closing().Err() != nil {
		return node.ErrClosed
	}
	return r.openWith(instance.Open)
}

// openWith opens a node and its groups. REQUIRES: opening.
func (r *Runner) openWith(open func(config.Options) (*instance.Node, error)) error {
	o, err := r.openNode(open)
	if err != nil {
		return err
	}
	// Closing the node interrupts the recovery of a log. Close reports the error.
	stop := context.AfterFunc(r.Life.Closing(), func() { _ = o.Node.Close() })
	err = r.openGroups(o)
	if !stop() {
		return node.ErrClosed
	}
	return err
}

// openNode opens a node and makes it the current one. It returns what opens the node's groups.
func (r *Runner) openNode(open func(config.Options) (*instance.Node, error)) (*opener.Opener, error) {
	opts := bridge.Options(*r.Settings)
	if err := r.Archive.PrepareNode(&opts); err != nil {
		return nil, err
	}
	r.factory = r.newFactory(&opts)
	n, err := open(opts)
	if errors.Is(err, syscall.EADDRINUSE) {
		err = r.Host.PeerPortError(err)
	}
	if err != nil {
		return nil, err
	}
	o := &opener.Opener{
		Node: n, Settings: r.Settings, Factory: r.factory, Log: r.Log, Life: r.Life, Groups: r.Groups,
		Memory: r.Memory, Monitor: r.Monitor, Host: r.Host,
	}
	o.ListCreated()
	first := r.Life.SetNode(n)
	r.Archive.AwaitRestored(n)
	r.Monitor.SetNode(n)
	r.Life.GoWithNode("watch the memory", func(ctx context.Context) error {
		r.Memory.Watch(ctx, n, r.Groups)
		return nil
	})
	if r.Audit != nil && first { // Only now is it certain that no other process writes the file for this node.
		if err := r.Audit.Start(); err != nil {
			return nil, err
		}
	}
	return o, errors.Join(o.CheckOmitted(), r.Ports.Update())
}

// newFactory returns the engines of the node that is about to be opened with settings.
func (r *Runner) newFactory(settings *config.Options) *engines.Factory {
	opts := engines.Options{Kind: r.Engine, Dir: filepath.Join(settings.Dir, datadir.EnginesDir), Logger: r.Log}
	r.Memory.SizeEngines(&opts)
	opts.Disk, _ = settings.FS.(engines.Disk)
	if opts.Disk != nil {
		opts.Dir = filepath.ToSlash(opts.Dir) // An in-memory disk has slashes on Windows too.
	}
	f := new(engines.Factory)
	f.Init(opts)
	return f
}

func (r *Runner) openGroups(o *opener.Opener) error {
	backups := r.Archive.NewArchiver(o.Node)
	repairing, err := o.OpenDeclared(backups.Hold)
	if err != nil {
		return err
	}
	loader := r.Archive.NewLoader(o.Node)
	follower := o.NewFollower(loader)
	follower.Update()
	r.Life.SetFollowing()
	r.Life.GoWithNode("follow the catalog", follower.Run)
	r.Life.GoWithNode("load groups from the archive", func(context.Context) error {
		loader.Run(r.Life.NodeClosing())
		return nil
	})
	o.Node.StartJoin()
	if backups.Start() {
		r.archiver = backups
	}
	return o.OpenRepaired(repairing)
}
