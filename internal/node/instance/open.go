package instance

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/internal/base/logging"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/controller"
	"github.com/ledgerkv/ledgerkv/internal/node/joining"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
)

// Open opens a node's directory and peer port, and starts the node's event loops. node.Open has the contract.
func Open(opts config.Options) (*Node, error) {
	return new(succession).open(opts)
}

func (s *succession) open(opts config.Options) (*Node, error) {
	opts.SetName()
	if err := opts.Validate(); err != nil {
		return nil, err
	}
	bootstrapsWithSeeds := joining.BootstrapsWithSeeds(&opts)
	if !opts.RestoresAsFounder() {
		opts.Restore = nil
	}
	opts.SetDefaults()
	if err := checkPeerPort(&opts); err != nil {
		return nil, err
	}
	if opts.Restore != nil { // Peers would form the cluster in their handshakes.
		opts.Seeds = opts.FounderAddresses()
		opts.Join = true
		bootstrapsWithSeeds = true
	}
	if opts.Seed == 0 {
		opts.Seed = rand.Uint64()
	}
	flushLog := func() {}
	if !opts.Manual { // a harness sees a line before the next one is logged
		opts.Logger, flushLog = logging.Queued(opts.Logger)
	}
	defer flushLog()
	config.LogMissingSuspends(opts.Clock, opts.Logger)
	lock, err := s.lockDirectory(&opts)
	if err != nil {
		return nil, err
	}
	n, err := open(opts, s, bootstrapsWithSeeds, lock, flushLog)
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	if opts.FS == fs.OS {
		fs.WarnIfNoDirSync(opts.Logger, opts.Dir)
	}
	if err := n.join.WatchRivals(); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

// open opens a node in a locked directory. If it fails, it closes what it has opened, and the caller releases the lock.
func open(
	opts config.Options, s *succession, bootstrapsWithSeeds bool, lock io.Closer, flushLog func(),
) (_ *Node, err error) {
	if err := prepareTLS(&opts); err != nil {
		return nil, err
	}
	rng := rand.New(rand.NewPCG(opts.Seed, 0))
	startedOver, err := datadir.FinishSetAside(opts.FS, opts.Dir)
	if err != nil {
		return nil, err
	}
	joins := opts.Join && !opts.Rejoin
	if joins && opts.Restore != nil {
		// An initial member that has waited for its cluster turns into a joiner later, as with Rejoin.
		_, err := admission.ReadIdentity(opts.FS, opts.Dir)
		joins = err != nil
	}
	cluster := config.ClusterID(opts.Cluster)
	id, err := admission.LoadIdentity(opts.FS, opts.Dir, cluster, opts.ID, joins, opts.UUIDSource(rng))
	if err != nil {
		return nil, err
	}
	if err := markTLS(&opts); err != nil {
		return nil, err
	}
	var n *Node // set below, before anything is flushed together
	files, id, err := admission.OpenJournal(opts, id, rng.Uint64(), func() { n.NoteFlush() })
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, files.Close())
		}
	}()
	n = &Node{lock: lock}
	n.handle.node = n
	side := clusterSide{n}
	p := process.New(opts, id.Cluster, id.Directory, id.Directories(), rng.Uint64(), flushLog)
	n.Runtime = replica.New(p, files, rng, &s.handovers, side)
	n.Self.StartedOver = startedOver
	// The state is set before connect, or the first handshake would take a member for an empty node.
	state := admission.OpeningState(id, opts.Join)
	n.identity = admission.New(n.Runtime, side, id, state)
	n.joining = joining.New(n.Runtime, n.identity, bootstrapsWithSeeds)
	n.join = &n.joining.Join
	n.locator = n.joining.Locator
	if err := n.identity.Load(); err != nil {
		return nil, err
	}
	if err := n.Prepare(); err != nil {
		return nil, err
	}
	n.controller = controller.New(n.Runtime, n.identity, side)
	n.catalog = n.controller.Catalog
	n.joining.Follow(n.controller)
	n.Finder = n.controller.Finder()
	n.Loader = n.controller.GroupLoader
	n.Witness = n.joining.Witness()
	n.Passes = n.Links.Passes
	n.Succession = s
	n.Auth = n.catalog.AuthView
	if err := n.controller.GroupLoader.Open(); err != nil {
		return nil, fmt.Errorf("node: reading what a restore has left: %w", err)
	}
	if err := n.join.PrepareJoin(); err != nil {
		return nil, err
	}
	n.identity.BeginBootstrapCheck()
	if err := n.connect(); err != nil {
		return nil, err
	}
	switch {
	case state == process.StateFounder, state == process.StateJoiner:
		n.WakeLoops()
	case len(opts.Peers) == 1:
		// In StateUndecided, the only initial member has no peer to wait for. On a full disk, runTicks tries again.
		n.identity.RetryBootstrap()
	default:
		opts.Logger.Info("new directory: waiting to be recognised by every initial member",
			"members", len(opts.Peers)-1)
	}
	if !opts.Manual {
		n.start()
	}
	return n, nil
}

// checkPeerPort refuses what the default transport would, before the directory is created.
func checkPeerPort(o *config.Options) error {
	if o.Transport != nil {
		return nil
	}
	if err := listen.SecurityOf(o.TLS, o.Insecure).Check(listen.Port{Name: "peer", Address: o.Listen}); err != nil {
		return fmt.Errorf("node: %w", err)
	}
	return nil
}

// markTLS keeps a later start that has lost its secret from serving in plain text. The directory must be this node's.
func markTLS(o *config.Options) error {
	if o.TLS == nil {
		return nil
	}
	err := datadir.MarkTLS(o.FS, o.Dir)
	if errors.Is(err, fs.ErrNoSpace) { // A node must start on a full disk, to free space.
		o.Logger.Warn("the disk is full; the next start tries again", "err", err)
		return nil
	}
	return err
}

// prepareTLS binds the TLS settings to the node's name and directory. The directory must be locked.
func prepareTLS(o *config.Options) (err error) {
	if o.TLS == nil && !o.Insecure {
		return datadir.CheckNeverTLS(o.FS, o.Dir)
	}
	if o.TLS, err = o.TLS.ForNode(string(o.ID.Name())); err != nil {
		return err
	}
	if o.FS != fs.OS {
		return nil
	}
	return o.TLS.RememberRevocations(o.Dir)
}
