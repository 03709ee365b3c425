package secure

import (
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strings"
)

// CheckFiles returns an error if the identity lacks something that a node needs. A node needs a secret,
// or a certificate of its own and certificate authorities from Options.CA or Options.Config. A node
// cannot use the system's authorities, because they would admit anyone with a web site certificate.
// CheckFiles returns nil for a nil Identity.
func (i *Identity) CheckFiles() error {
	if i != nil && i.opts.Config != nil {
		return checkNodeConfig(i.current().given)
	}
	if i != nil && !i.opts.hasSecret() && (i.opts.Cert == "" || i.opts.CA == "") {
		return fmt.Errorf("secure: a node needs Options.Cert, Options.Key and Options.CA, "+
			"found the certificate %q and the authorities %q", i.opts.Cert, i.opts.CA)
	}
	return nil
}

// CheckNode verifies that the other side of a connection is the given node of a cluster. The other
// side's certificate must have the value of the argument node as its common name, as a DNS name, or
// as the first label of a DNS name (n1 in "n1.ledgerkv.svc"). If the certificate lists
// organizations, they must include the cluster's name. A plaintext connection (Options.AcceptPlain)
// always passes the check.
func (i *Identity) CheckNode(conn net.Conn, node, cluster string) error {
	c, ok := conn.(*Conn)
	if !ok {
		return fmt.Errorf("secure: expected a connection of this identity, found a %T", conn)
	}
	if c.plain() {
		return nil // AcceptPlain is set
	}
	shown := c.peer()
	if shown == nil {
		return fmt.Errorf("expected a certificate for the node %s, found none", node)
	}
	return checkNodeNames(shown, node, cluster)
}

func checkNodeNames(shown *x509.Certificate, node, cluster string) error {
	names := nodeNames(shown)
	if !slices.Contains(names, node) {
		return fmt.Errorf("expected a certificate for the node %s, found one for %s", node, strings.Join(names, ", "))
	}
	if in := shown.Subject.Organization; len(in) > 0 && !slices.Contains(in, cluster) {
		return fmt.Errorf("expected a certificate for the cluster %q, found one for %q",
			cluster, strings.Join(in, ", "))
	}
	return nil
}

// joinUnit is the organizational unit in the certificate of a node that may join by itself.
const joinUnit = "ledgerkv-join"

// MayJoin reports whether the other side of a connection presented a certificate with the
// organizational unit "ledgerkv-join", which allows a node to add itself to a cluster. Call MayJoin
// only after the first successful Read on conn.
func MayJoin(conn net.Conn) bool {
	c, ok := conn.(*Conn)
	if !ok {
		return false
	}
	shown := c.peer()
	return shown != nil && slices.Contains(shown.Subject.OrganizationalUnit, joinUnit)
}

// nodeNames returns the node IDs for which a certificate is valid.
func nodeNames(c *x509.Certificate) []string {
	names := []string{c.Subject.CommonName}
	for _, dns := range c.DNSNames {
		first, _, _ := strings.Cut(dns, ".")
		names = append(names, dns, first)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// NameOf returns the common name in the certificate that the other side of a connection presented,
// or "" if it presented none. It also reports whether the certificate is a node certificate,
// meaning one that lists the extended key usage serverAuth. Call NameOf only after the first
// successful Read on conn.
func NameOf(conn net.Conn) (name string, node bool) {
	secured, ok := conn.(*Conn)
	if !ok {
		return "", false
	}
	shown := secured.peer()
	if shown == nil {
		return "", false
	}
	return shown.Subject.CommonName, slices.Contains(shown.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
}

// lacksUsages reports whether a certificate has no extended key usage.
func lacksUsages(c *x509.Certificate) bool { return len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) == 0 }
