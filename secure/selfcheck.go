package secure

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"time"
)

// CheckSelf returns an error if a peer would not accept this identity as the given node of a
// cluster. It assumes that the peer has the same authorities and revocation list as this identity.
// CheckSelf also checks that the certificate is valid for each of the given hosts, as clients
// require. Certificates that come from a secret or from callbacks in Options.Config are not checked.
// CheckSelf does not use the network. It returns nil for a nil Identity.
func (i *Identity) CheckSelf(node, cluster string, hosts ...string) error {
	if err := i.CheckFiles(); err != nil || i == nil {
		return err
	}
	m := i.current()
	if len(m.own) == 0 {
		return nil // Callbacks of Options.Config supply the certificates.
	}
	if m.self != nil {
		return nil // The node issues a certificate for its name and for any host.
	}
	faults := []error{m.checkChain(), i.admit(m, nil, m.own), checkNodeNames(m.own[0], node, cluster)}
	if errors.Join(faults...) == nil {
		faults = append(faults, i.selfHandshake(m))
	}
	for _, host := range hosts {
		if err := m.own[0].VerifyHostname(host); err != nil {
			faults = append(faults, fmt.Errorf("clients can't connect to the host %s: %w", host, err))
		}
	}
	for k, err := range faults {
		if err != nil {
			faults[k] = fmt.Errorf("%s: %w", i.opts.source(), err)
		}
	}
	return errors.Join(faults...)
}

// checkChain verifies this identity's certificate for both ends of a connection between nodes.
func (m *material) checkChain() error {
	if err := m.verify(m.own, x509.ExtKeyUsageAny); err != nil {
		return fmt.Errorf("it is not valid under the trusted authorities: %w", err)
	}
	var lacks string
	server, client := m.verify(m.own, x509.ExtKeyUsageServerAuth), m.verify(m.own, x509.ExtKeyUsageClientAuth)
	switch {
	case server != nil && client != nil:
		lacks = "both"
	case server != nil:
		lacks = "serverAuth"
	case client != nil:
		lacks = "clientAuth"
	default:
		return nil
	}
	return fmt.Errorf("a node needs the extended key usages serverAuth and clientAuth, but it lacks %s", lacks)
}

// selfHandshakeTimeout ends an in-memory handshake in which both sides are blocked writing.
const selfHandshakeTimeout = 10 * time.Second

// selfHandshake connects the identity to itself as a peer. That finds problems that only the TLS
// handshake detects, such as an unsupported key.
func (i *Identity) selfHandshake(m *material) error {
	ctx, cancel := context.WithTimeout(context.Background(), selfHandshakeTimeout)
	defer cancel()
	near, far := net.Pipe()
	dialed := make(chan error, 1)
	go func() {
		dialed <- tls.Client(near, m.peerConfig()).HandshakeContext(ctx)
		_ = near.Close() // The other side must not wait to send an alert.
	}()
	accepted := tls.Server(far, i.serverConfig(m, ForPeers)).HandshakeContext(ctx)
	_ = far.Close()
	if err := errors.Join(accepted, <-dialed); err != nil {
		return fmt.Errorf("a TLS 1.3 handshake fails with it: %w", err)
	}
	return nil
}
