package links

import (
	"context"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/fs"
	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/internal/base/lookup"
	"github.com/ledgerkv/ledgerkv/node/model"
	"github.com/ledgerkv/ledgerkv/node/transport"
	"github.com/ledgerkv/ledgerkv/raft"
)

// OpenTransport makes the transport, if the node has an address.
func (p *Links) OpenTransport() error {
	if p.Transport == nil && p.node.Opts.Listen == "" {
		return nil
	}
	if p.Transport == nil {
		// A connection that timed out would start an election before LeaderTimeout has passed.
		timeout := max(5*time.Second, p.node.Opts.LeaderTimeout)
		t, err := transport.NewTCP(transport.TCPOptions{
			Address: p.node.Opts.Listen, Logger: p.node.Opts.Logger, Timeout: timeout, Dial: p.dial,
			TLS: p.node.Opts.TLS, Insecure: p.node.Opts.Insecure, MaxHandshakes: fs.MaxHandshakes(fs.MaxFiles()),
		})
		if err != nil {
			return err
		}
		p.Transport = t
	}
	p.turn()
	p.warnUnreachable()
	return nil
}

// Address returns the address that this node advertises to its peers: the one it listens on, unless
// Options.Peers has a more widely reachable one for it. Listen wins a tie, as Peers may be out of
// date after the node has moved.
func (p *Links) Address() string {
	candidates := []string{p.node.Opts.Listen}
	for _, x := range p.node.Opts.Peers {
		if x.ID == p.node.Opts.ID {
			candidates = append(candidates, x.Address)
		}
	}
	return listen.MostReachable(append(candidates, p.Transport.Addr())...)
}

// warnUnreachable warns if an address of this node works on its own machine only, and other members
// are elsewhere: peers or clients would look for the node on their own machine.
func (p *Links) warnUnreachable() {
	elsewhere := func(x model.Peer) bool {
		return x.ID != p.node.Opts.ID && listen.Reachability(x.Address) == listen.OtherMachines
	}
	if !slices.ContainsFunc(p.node.Opts.Peers, elsewhere) {
		return
	}
	for _, a := range []struct{ whom, address string }{{"peers", p.Address()}, {"clients", p.node.Opts.Client}} {
		if listen.Reachability(a.address) == listen.ThisMachine {
			p.node.Opts.Logger.Warn("this node advertises an address that other machines can't reach; "+
				"configure one that they can", "whom", a.whom, "address", a.address)
		}
	}
}

// dial connects to an address for the transport, and remembers the error for connectionProblem.
func (p *Links) dial(ctx context.Context, address string) (net.Conn, error) {
	connect := func() (net.Conn, error) { return lookup.Dial(ctx, address) }
	if p.node.Opts.TLS != nil {
		connect = func() (net.Conn, error) { return p.node.Opts.TLS.DialPeer(ctx, address) }
	}
	conn, err := connect()
	if err == nil {
		p.dialErrors.Delete(address)
	} else if p.isPeerAddress(address) && (ctx.Err() == nil || context.Cause(ctx) == context.DeadlineExceeded) {
		// A cancelled attempt says nothing about the address.
		p.dialErrors.Store(address, err.Error())
	}
	return conn, err
}

func (p *Links) isPeerAddress(address string) bool {
	return slices.ContainsFunc(p.table.Load().order, func(x *peer) bool {
		return slices.Contains(x.addresses, address)
	})
}

// forgetDialErrors drops the errors of the addresses that no peer has any more.
func (p *Links) forgetDialErrors() {
	for address := range p.dialErrors.Range {
		if !p.isPeerAddress(address.(string)) {
			p.dialErrors.Delete(address)
		}
	}
}

// connectionProblem returns why there is no connection to a peer: the refusal, if either node
// refused the other, and otherwise the error of each address.
func (p *Links) connectionProblem(refusal string, addresses []string) string {
	if refusal != "" {
		return refusal
	}
	var reasons []string
	for _, a := range addresses {
		if reason, failed := p.dialErrors.Load(a); failed {
			reasons = append(reasons, reason.(string))
		}
	}
	return strings.Join(reasons, "; ")
}

// DialableAddress returns a member's address, or what is known in place of a wildcard. The first node of a cluster
// is recorded with its Listen until another has seen where it is.
func (p *Links) DialableAddress(id raft.NodeID, address string) string {
	if id == p.node.ID() {
		return listen.Dialable(address)
	}
	return listen.WithHostOf(address, p.node.Roster.Get(id).Address)
}
