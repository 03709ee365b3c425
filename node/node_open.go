package node

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/internal/base/logging"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
)

// Open opens a node's directory and peer port, and starts the node's event loops. Use OpenGroup to
// open the node's groups. An initial member (see Options.Peers) with a new directory takes part in
// no group until all other initial members have accepted it (docs/internals/format/directory.md, "Node
// file").
//
// Open fails without changing any data if the directory is in use, belongs to another node or
// cluster, or has a format that this version does not support. Without Options.TLS, it needs Options.Insecure
// for a peer port off loopback, and for a directory that has run with TLS.
func Open(opts Options) (*Node, error) {
	return (&succession{handovers: map[GroupID]*handover{}}).open(opts)
}

func (s *succession) open(opts Options) (*Node, error) {
	opts.setName()
	if err := opts.Validate(); err != nil {
		return nil, err
	}
	foundsWithSeeds := opts.foundsWithSeeds()
	if !opts.RestoresAsFounder() {
		opts.Restore = nil
	}
	opts.setDefaults()
	if err := opts.checkPeerPort(); err != nil {
		return nil, err
	}
	if opts.Restore != nil { // Peers would found the cluster in their handshakes.
		opts.Seeds = opts.founderAddresses()
		opts.Join = true
		foundsWithSeeds = true
	}
	if opts.Seed == 0 {
		opts.Seed = rand.Uint64()
	}
	flushLog := func() {}
	if !opts.Manual { // a harness sees a line before the next one is logged
		opts.Logger, flushLog = logging.Queued(opts.Logger)
	}
	defer flushLog()
	logMissingSuspends(opts.Clock, opts.Logger)
	lock, err := s.lockDirectory(&opts)
	if err != nil {
		return nil, err
	}
	n, err := open(opts, s, foundsWithSeeds, lock, flushLog)
	if err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	if opts.FS == fs.OS {
		fs.WarnIfNoDirSync(opts.Logger, opts.Dir)
	}
	if err := n.join.watchRivals(); err != nil {
		return nil, errors.Join(err, n.Close())
	}
	return n, nil
}

// open opens a node in a locked directory. If it fails, it closes what it has opened, and the caller releases the lock.
func open(opts Options, s *succession, foundsWithSeeds bool, lock io.Closer, flushLog func()) (_ *Node, err error) {
	if err := opts.prepareTLS(); err != nil {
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
		_, err := ReadIdentity(opts.FS, opts.Dir)
		joins = err != nil
	}
	id, err := loadIdentity(opts.FS, opts.Dir, ClusterID(opts.Cluster), opts.ID, joins, opts.uuidSource(rng))
	if err != nil {
		return nil, err
	}
	if err := opts.markTLS(); err != nil {
		return nil, err
	}
	var n *Node // set below, before anything is flushed together
	files, id, err := openJournal(opts, id, rng.Uint64(), func() { n.syncer.progressed() })
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, files.Close())
		}
	}()
	n = &Node{files: files, opts: opts, boot: rng.Uint64(), rng: rng, lock: lock,
		cluster: id.Cluster, directory: id.Directory, transport: opts.Transport,
		stop: make(chan struct{}), knownNodes: newKnownNodes(id), flushLog: flushLog,
		pendings: new(sync.Pool), ticker: newTicker(&opts), startedOver: startedOver}
	n.internals = internals{Finder: &groupFinder{node: n}, Passes: &peerPasses{node: n}, Succession: s}
	n.groupLoader = &groupLoader{node: n}
	n.internals.harness = harness{n}
	n.internals.Loader = n.groupLoader
	n.join.init(n)
	n.split = splitWatch{node: n, wake: make(chan struct{}, 1)}
	n.witness.node = n
	n.witness.wanted = make(chan GroupID, maxWantedBackups)
	n.internals.Witness = &n.witness
	n.locator = newLocator(n)
	// The state is set before connect, or the first handshake would take a member for an empty node.
	state := openingState(id, opts.Join)
	n.identity.init(n, id, state)
	if err := n.identity.loadCluster(); err != nil {
		return nil, err
	}
	n.identity.loadTimeline(n.identity.nodeFile())
	n.join.foundsWithSeeds = foundsWithSeeds
	n.watchdog = watchdog{Log: opts.Logger, Excused: n.waitsForSpace}
	n.opts.Hooks = watchHooks(n, opts.Hooks)
	n.groups.Store(&groupTable{owned: make([][]*replica, opts.Owners)})
	n.clones = newCloneWatch()
	if err := n.runs.load(n); err != nil {
		return nil, err
	}
	n.directoryWatch.begin(&n.opts)
	n.makeLoops()
	n.internals.Auth = n.catalog.authView
	if err := n.groupLoader.open(); err != nil {
		return nil, fmt.Errorf("node: reading what a restore has left: %w", err)
	}
	if err := n.join.prepareJoin(); err != nil {
		return nil, err
	}
	n.identity.check.begin(n)
	if err := n.connect(); err != nil {
		return nil, err
	}
	switch {
	case state == stateFounder, state == stateJoiner:
		n.wakeLoops()
	case len(opts.Peers) == 1:
		// In stateUndecided, the only initial member has no peer to wait for. On a full disk, runTicks tries again.
		n.identity.retryFounding()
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
func (o *Options) checkPeerPort() error {
	if o.Transport != nil {
		return nil
	}
	if err := listen.SecurityOf(o.TLS, o.Insecure).Check(listen.Port{Name: "peer", Address: o.Listen}); err != nil {
		return fmt.Errorf("node: %w", err)
	}
	return nil
}

// markTLS keeps a later start that has lost its secret from serving in plain text. The directory must be this node's.
func (o *Options) markTLS() error {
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
func (o *Options) prepareTLS() (err error) {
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
