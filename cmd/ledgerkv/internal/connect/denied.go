package connect

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/secure"
)

// explainDenied adds advice to an error for a connection or request that the cluster has refused.
func (c *Flags) explainDenied(err error) error {
	var handshake *secure.HandshakeError
	certified := c.TLS.Cert != ""
	if c.TLS.Secret != "" || c.TLS.SecretFile != "" {
		return c.explainWithSecret(err)
	}
	if !errors.As(err, &handshake) {
		if token, _ := c.UserToken(); token == "" && !certified {
			return fmt.Errorf("%w; see --secret-file, --tls-ca, --tls-cert, --tls-key and --token-file", err)
		}
		return err
	}
	var byNode *net.OpError // package tls reports an alert from the node as this type
	var authority x509.UnknownAuthorityError
	var host x509.HostnameError
	var invalid x509.CertificateInvalidError
	switch {
	case errors.As(err, &byNode) && !certified:
		return fmt.Errorf("%w: pass your certificate with --tls-cert and --tls-key", err)
	case errors.As(err, &byNode):
		return fmt.Errorf("%w: it does not accept %s; was it issued by this cluster's certificate authority?",
			err, c.TLS.Cert)
	case errors.As(err, &authority) && c.TLS.CA == "":
		return errors.New("this machine does not trust the issuer of the node's certificate: pass the CA with --tls-ca")
	case errors.As(err, &authority):
		return fmt.Errorf("the node's certificate is not from the authority in %s: is it another cluster's? Tried %s",
			c.TLS.CA, c.Addresses()[0])
	case errors.As(err, &host):
		return fmt.Errorf("the node's certificate is for %s, and this command connects to %s: "+
			"use one of those names, or add this one to the certificate",
			hostsOf(host.Certificate), host.Host)
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return fmt.Errorf("the node's certificate is valid only from %v to %v: replace it, or correct this machine's clock",
			invalid.Cert.NotBefore.Local(), invalid.Cert.NotAfter.Local())
	}
	return err
}

// explainWithSecret is explainDenied for a command with the secret. Package secure explains a wrong one.
func (c *Flags) explainWithSecret(err error) error {
	if handshake, ok := errors.AsType[*secure.HandshakeError](err); ok {
		if handshake.Plain() {
			return fmt.Errorf("%w, but this command has a secret from --secret-file, $%s or $%s",
				err, config.SecretVariable, config.SecretFileVariable)
		}
		return err
	}
	if token, _ := c.UserToken(); token == "" && c.TLS.Cert == "" {
		return fmt.Errorf("%w; the secret authenticates you as the user %s; to be another, pass --token-file",
			err, c.Identity.Name())
	}
	return err
}

// hostsOf returns the names and addresses for which a certificate is valid.
func hostsOf(c *x509.Certificate) string {
	all := ""
	for _, name := range c.DNSNames {
		all += ", " + name
	}
	for _, ip := range c.IPAddresses {
		all += ", " + ip.String()
	}
	if all == "" {
		return "no host"
	}
	return all[2:]
}
