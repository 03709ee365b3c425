package server

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// hostOf returns the host at which clients and other brokers reach this broker: the one in the
// configuration file, or else the local address of the network route to the name servers.
func hostOf(c config.Config) (string, error) {
	if c.Host != "" {
		return c.Host, nil
	}
	for _, p := range c.Peers {
		if p.ID == c.Self {
			host, _, err := net.SplitHostPort(p.Address)
			return host, err
		}
	}
	for _, address := range c.NameServers {
		route, err := net.Dial("udp", address) // sends nothing
		if err != nil {
			continue
		}
		defer route.Close()
		return route.LocalAddr().(*net.UDPAddr).IP.String(), nil
	}
	if len(c.NameServers) > 0 {
		return "", fmt.Errorf("no route to the name servers %v: set brokerIP1 to this broker's address for clients",
			c.NameServers)
	}
	return "127.0.0.1", nil
}

// localHost returns the host to bind in place of an advertised one. The fallback is that of the replication port,
// so that a port with access to all data is exposed no further than that one.
func (b *Broker) localHost(advertised string) string {
	replication, _, _ := net.SplitHostPort(b.replication)
	for _, host := range []string{advertised, replication} {
		if !isForeign(host) {
			return host
		}
	}
	return b.config.Bind
}

// minPeerTimeout is the least time that a peer gets to answer a ping, as in a node's default transport.
const minPeerTimeout = 5 * time.Second

// forwardedTransport opens the replication port on bindAddress if its advertised address is foreign. Otherwise it
// returns nil, and the node binds only the advertised address. With bindAddress in kv.Options.Listen instead, the node
// would announce it to peers that can't reach it.
func (b *Broker) forwardedTransport(o node.Options) (transport.Transport, error) {
	host, port, _ := net.SplitHostPort(b.replication)
	if !isForeign(host) {
		return nil, nil
	}
	address := net.JoinHostPort(b.config.Bind, port)
	b.log.Warn("the advertised address is not on this machine, so the replication port listens on bindAddress; "+
		"unless that address is forwarded here, correct brokerIP1 or dLegerSelfId",
		"advertised", b.replication, "listen", address)
	t, err := transport.NewTCP(transport.TCPOptions{
		Address: address, TLS: o.TLS, Logger: b.log,
		Timeout: max(minPeerTimeout, o.LeaderTimeout), // A connection that timed out sooner would start an election.
	})
	if err != nil {
		return nil, fmt.Errorf("opening the replication port on bindAddress: %w", err)
	}
	return t, nil
}

// windowsAddressNotAvailable is WSAEADDRNOTAVAIL, which does not match syscall.EADDRNOTAVAIL.
const windowsAddressNotAvailable = syscall.Errno(10049)

// isForeign reports whether host is an IP address that this machine can't bind, such as that of a container's host.
// For a host name, kv.Open finds a local address itself.
func isForeign(host string) bool {
	if _, err := netip.ParseAddr(host); err != nil {
		return false
	}
	// The list of interfaces lacks addresses that can be bound, such as 127.0.0.2 on Linux.
	probe, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err == nil {
		probe.Close()
	}
	return errors.Is(err, syscall.EADDRNOTAVAIL) || errors.Is(err, windowsAddressNotAvailable)
}
