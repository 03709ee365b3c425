package server

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/exposure"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

// Place returns the configuration with the hosts that the broker advertises and listens on. It fails if other
// machines could use a port without an account or a certificate. Open calls it too.
func Place(c config.Config, log *slog.Logger) (_ config.Config, err error) {
	c.Host, err = hostOf(c)
	if err != nil {
		return c, err
	}
	if staysOnLoopback(c) {
		log.Info("all addresses of this broker are on loopback, so it listens only there; bindAddress changes that")
		c.Bind = c.Host
	}
	return c, exposure.CheckBroker(c, replicationBinding(c))
}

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

// staysOnLoopback reports whether a broker listens on loopback in place of every interface: it would be refused
// there, and none of its addresses involves another machine.
func staysOnLoopback(c config.Config) bool {
	if c.Bind != "" || c.Insecure || c.ACL.Enabled || c.TLS.RequiresCertificates() {
		return false
	}
	addresses := append([]string{net.JoinHostPort(c.Host, "0")}, c.NameServers...)
	for _, p := range c.Peers {
		addresses = append(addresses, p.Address)
	}
	return !slices.ContainsFunc(addresses, func(address string) bool { return !exposure.IsLoopback(address) })
}

// replicationAddress returns the address that the other brokers of the group dial.
func replicationAddress(c config.Config, host string) string {
	for _, p := range c.Peers {
		if c.Role == config.Elected && p.ID == c.Self {
			return p.Address
		}
	}
	return net.JoinHostPort(host, strconv.Itoa(c.HAPort))
}

// replicationBinding returns where the replication port listens: at its advertised address, or on bindAddress if
// that address is foreign.
func replicationBinding(c config.Config) string {
	advertised := replicationAddress(c, c.Host)
	if host, port, _ := net.SplitHostPort(advertised); isForeign(host) {
		return net.JoinHostPort(c.Bind, port)
	}
	return advertised
}

// minPeerTimeout is the least time that a peer gets to answer a ping, as in a node's default transport.
const minPeerTimeout = 5 * time.Second

// forwardedTransport opens the replication port on bindAddress if its advertised address is foreign. Otherwise it
// returns nil, and the node binds only the advertised address. With bindAddress in kv.Options.Listen instead, the node
// would announce it to peers that can't reach it.
func (b *Broker) forwardedTransport(o node.Options) (transport.Transport, error) {
	address := replicationBinding(b.config)
	if address == b.replication {
		return nil, nil
	}
	b.log.Warn("the advertised address is not on this machine, so the replication port listens on bindAddress; "+
		"unless that address is forwarded here, correct brokerIP1 or dLegerSelfId",
		"advertised", b.replication, "listen", address)
	t, err := transport.NewTCP(transport.TCPOptions{
		Address: address, TLS: o.TLS, Insecure: b.config.Insecure, Logger: b.log,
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
