package instance

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"

	"github.com/ledgerkv/ledgerkv/internal/cluster/catalog"
	"github.com/ledgerkv/ledgerkv/internal/cluster/witness"
	"github.com/ledgerkv/ledgerkv/internal/node/admission"
	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/controller"
	"github.com/ledgerkv/ledgerkv/internal/node/joining"
	"github.com/ledgerkv/ledgerkv/internal/node/links"
	"github.com/ledgerkv/ledgerkv/internal/node/replica"
	"github.com/ledgerkv/ledgerkv/ledger"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// Node is one running instance of LedgerKV. It embeds the runtime that hosts its groups, and adds the layers that make
// it a member of a cluster. Any goroutine may call its exported methods.
type Node struct {
	*replica.Runtime

	// The layers above the runtime, lowest first.
	identity   *admission.Gate
	controller *controller.Controller
	joining    *joining.Joining
	// The parts of those layers that the node calls itself.
	catalog *controller.Loop
	join    *joining.JoinState
	locator *joining.Locator

	// These serve a host. They are set when the node opens.

	// Finder answers questions about one group. Unlike Node.Cluster, it costs the same with any number of groups.
	Finder *controller.GroupFinder
	// Loader restores groups for a host.
	Loader *controller.GroupLoader
	// Witness is the node as the archive sees it.
	Witness witness.Node
	// Passes lets the members of a cluster recognize each other without TLS.
	Passes *links.Passes
	// Succession replaces the node by an empty one in the same directory.
	Succession *succession
	// Auth returns what the node knows about authentication without asking a store. It does not block.
	Auth func() catalog.AuthView

	handle Handle

	// retired: another node will follow this one.
	retired atomic.Bool
	lock    io.Closer
	// ticksBeforeAdmission counts the ticks in which the runtime gets none.
	ticksBeforeAdmission atomic.Uint64

	closing  sync.Once
	closeErr error // of the first Close; closing guards it
}

// connect starts the transport, when the node has peers or an address.
func (n *Node) connect() error {
	if err := n.Links.OpenTransport(); err != nil || n.Links.Transport == nil {
		return err
	}
	hello := transport.Hello{
		Protocol: transport.Range{Min: config.ProtocolVersion, Max: config.HighestProtocol},
		Format:   transport.Range{Min: ledger.FormatInitial, Max: n.Opts.Format},
		Cluster:  n.ClusterHash, ClusterName: n.Opts.Cluster, Node: n.ID(), Directory: n.Directory(),
		Address: n.Links.Address(), Client: n.Opts.Client,
		Newcomer: !n.identity.NodeFile().Admitted && !n.identity.Joined() && len(n.Opts.Peers) > 1,
	}
	if err := n.startTransport(hello); err != nil {
		return errors.Join(err, n.Links.Transport.Close())
	}
	return nil
}

// start runs every loop in its own goroutine, and starts the ticker.
func (n *Node) start() {
	n.join.HoldLookups()
	n.StartLoops()
	n.locator.Start()
	n.identity.RepeatBootstrapCheck()
	n.StartTicker(n.runTicks)
}

// admissionTicks is the interval between attempts to record that the node is admitted.
const admissionTicks = 100

// runTicks does the work of the ticks that have passed since the last call. Ticker.
func (n *Node) runTicks(ticks int) {
	if !n.identity.Admitted() {
		n.WantTick()
		if n.ticksBeforeAdmission.Add(1)%admissionTicks == 0 { // the disk may have been full at the last attempt
			n.identity.RetryBootstrap()
		}
		return
	}
	n.Advance(ticks)
}

// Close stops the node, waits for all its goroutines, and unlocks the directory. Further calls wait for the first and
// return the same result.
func (n *Node) Close() error {
	defer n.FlushLog()
	n.BeginClose()
	n.closing.Do(func() { n.closeErr = n.close() })
	return n.closeErr
}

// close stops the parts in the order described in docs/internals/threads.md, "Shutdown".
func (n *Node) close() error {
	n.ResignForClose()
	retired := n.retired.Load()
	errs := []error{n.stopTransport(retired), n.StopAll()}
	n.join.StopLookups()
	if retired {
		n.Succession.keep(n)
	} else {
		errs = append(errs, n.lock.Close())
	}
	return errors.Join(errs...)
}
