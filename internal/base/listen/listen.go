package listen

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"

	"github.com/ledgerkv/ledgerkv/internal/base/lookup"
)

// TCP listens at host:port.
//
// A host name is how other machines reach this one, and may resolve differently here. Debian and
// Ubuntu resolve a machine's own name to the loopback interface, and a Kubernetes pod may start
// before its name exists. If a name resolves to no local address that other machines can reach, TCP
// listens on every interface, and note explains why. Otherwise note is empty. IP addresses and
// localhost are used as they are. The listener's Addr has the host name as it was given.
func TCP(address string) (l net.Listener, note string, err error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil || !isName(host) {
		l, err = open(address)
		return l, "", err
	}
	// The ports of a node share the lookup, so an outage of DNS delays its start only once.
	r := lookup.System.Poll(context.Background(), host, lookup.Failover)
	var found []netip.Addr
	for _, text := range r.Addresses {
		if ip, err := netip.ParseAddr(text); err == nil {
			found = append(found, ip)
		}
	}
	return at(host, port, found, r.Err)
}

// at listens for a host name, given the result of resolving it.
func at(host, port string, found []netip.Addr, failure error) (l net.Listener, note string, err error) {
	var elsewhere []string
	for _, ip := range found {
		if ip.IsLoopback() {
			continue
		}
		l, err := open(net.JoinHostPort(ip.Unmap().String(), port))
		if err == nil || errors.Is(err, syscall.EADDRINUSE) {
			return named(l, host), "", err
		}
		elsewhere = append(elsewhere, ip.Unmap().String())
	}
	switch {
	case failure != nil:
		note = fmt.Sprintf("%s can't be resolved (%v)", host, failure)
	case len(elsewhere) > 0:
		note = fmt.Sprintf("%s is %s, which is not an address of this machine", host, strings.Join(elsewhere, " and "))
	default:
		note = fmt.Sprintf("this machine resolves %s to its loopback interface, which others can't reach", host)
	}
	l, err = open(":" + port)
	return named(l, host), note, err
}

// isName reports whether host is a machine's name, rather than an IP address or a name of the
// loopback interface.
func isName(host string) bool {
	if _, err := netip.ParseAddr(host); err == nil || host == "" {
		return false
	}
	host = strings.ToLower(host)
	return !strings.Contains(host, "localhost") && !strings.Contains(host, "loopback")
}

// named returns a listener whose address has the given host name, since other machines use that.
func named(l net.Listener, host string) net.Listener {
	tcp, ok := l.(*listener)
	if !ok {
		return nil
	}
	_, port, _ := net.SplitHostPort(tcp.Addr().String())
	tcp.addr = addr(net.JoinHostPort(host, port))
	return tcp
}

// addr is host:port.
type addr string

func (addr) Network() string  { return "tcp" }
func (a addr) String() string { return string(a) }
