package listen

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
)

// ErrUnprotected means that a port was refused, because anyone on the network could have used it.
var ErrUnprotected = errors.New("the node has no secret and no certificates")

// InsecureSettings names the ways to let a node run without TLS. The library does not read the variable.
const InsecureSettings = "Insecure in Go (for ledgerkv server, --insecure or $LEDGERKV_INSECURE=true)"

// SecretSettings names the ways to give a node its secret.
const SecretSettings = "Secret in Go; for ledgerkv server, --secret-file or $LEDGERKV_SECRET"

// adminPort is the name of the only port that serves no data. If it has the console's data pages, those are checked
// as a port of their own.
const adminPort = "admin"

// Security is what protects the ports of a node.
type Security struct{ tls, takesPlain, insecure bool }

// Identity is a *secure.Identity, which is nil without TLS.
type Identity interface {
	comparable
	// TakesPlain reports whether the ports accept connections without TLS.
	TakesPlain() bool
}

// SecurityOf returns the Security of a node with these settings.
func SecurityOf[I Identity](tls I, insecure bool) Security {
	var none I
	return Security{tls: tls != none, takesPlain: tls.TakesPlain(), insecure: insecure}
}

// Port is a port of a node, at Bound if it is open already, and otherwise at Address.
type Port struct {
	Name    string
	Address string
	Bound   net.Addr
}

// Check fails with ErrUnprotected if other machines could use one of the ports without credentials, and no setting
// asks for that. AcceptPlain is such a setting: a cluster can't move to TLS without it.
func (s Security) Check(ports ...Port) error {
	if s.tls || s.insecure {
		return nil
	}
	var exposed []string
	for _, p := range ports {
		switch {
		case p.Name == adminPort:
		case p.Bound != nil && OffLoopback(p.Bound):
			exposed = append(exposed, fmt.Sprintf("the %s port (%s)", p.Name, p.Bound))
		case p.Bound == nil && bindsOffLoopback(p.Address):
			exposed = append(exposed, fmt.Sprintf("the %s port (%s)", p.Name, p.Address))
		}
	}
	if len(exposed) == 0 {
		return nil
	}
	return fmt.Errorf("%w, so anyone on the network could use %s: "+
		`make a secret with "ledgerkv secret" or "openssl rand -base64 32", and give it to every node (%s); `+
		"or listen on 127.0.0.1; or, to let anyone in, as a cluster without TLS must until it has moved to a secret, "+
		"set %s; see docs/operations/security.md",
		ErrUnprotected, strings.Join(exposed, " and "), SecretSettings, InsecureSettings)
}

// Reachable reports whether other machines may reach a listener.
func Reachable(l net.Listener) bool { return OffLoopback(l.Addr()) }

// OffLoopback reports whether other machines may reach a local address. It is false for Unix sockets and
// in-memory networks.
func OffLoopback(a net.Addr) bool {
	switch a := a.(type) {
	case *net.TCPAddr:
		return !a.IP.IsLoopback()
	case addr:
		return true // TCP never binds a host name to loopback.
	}
	return false
}

// bindsOffLoopback reports whether TCP is certain to bind an address off loopback. A name like localhost may resolve to
// anything, so Open checks the listener too.
func bindsOffLoopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return false
	}
	if ip, err := netip.ParseAddr(host); err == nil {
		return !ip.IsLoopback()
	}
	return host == "" || isName(host)
}
