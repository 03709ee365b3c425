package kv

import (
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/secure"
)

// loadSecret replaces Secret by Node.TLS.
func (o *HostOptions) loadSecret() (err error) {
	if o.Secret == "" {
		return nil
	}
	if o.Node.TLS != nil {
		return errors.New("kv: both Secret and the node's TLS are set: " +
			"put the secret into secure.Options.Secret instead")
	}
	if o.Node.TLS, err = secure.Load(secure.Options{Secret: o.Secret}); err != nil {
		return fmt.Errorf("kv: Secret: %w", err)
	}
	o.secretSum = sha256.Sum256([]byte(o.Secret))
	o.Secret = ""
	return nil
}

// loadIdentity sets Node.TLS to what the node's ports present. REQUIRES: the node has its name.
func (o *HostOptions) loadIdentity() (err error) {
	if err := o.loadSecret(); err != nil {
		return err
	}
	o.Node.TLS, err = o.Node.TLS.ForNode(string(o.Node.ID.Name()))
	return err
}

// reuseIdentity is loadSecret for Reload. It returns the setting's name if the secret has changed.
func (o *HostOptions) reuseIdentity(running *HostOptions) (changed []string) {
	if o.Secret == "" {
		return nil
	}
	if sha256.Sum256([]byte(o.Secret)) != running.secretSum {
		changed = []string{"Secret"}
	}
	o.Node.TLS = running.Node.TLS
	o.Secret = ""
	return changed
}

// security returns what protects the host's ports. REQUIRES: loadSecret.
func (o *HostOptions) security() listen.Security {
	return listen.SecurityOf(o.Node.TLS, o.Insecure || o.Node.Insecure)
}

// validateExposure refuses the ports that anyone on the network could use.
func (o *HostOptions) validateExposure() error {
	if o.Secret != "" {
		return nil
	}
	ports := []listen.Port{{Name: "peer", Address: o.peerAddress()}}
	for _, e := range endpoints(o.Frontends) {
		port := listen.Port{Name: e.Name, Address: e.Address}
		if e.Listener != nil {
			port.Bound = e.Listener.Addr()
		}
		ports = append(ports, port)
	}
	if err := o.security().Check(ports...); err != nil {
		return fmt.Errorf("kv: %w", err)
	}
	return nil
}

// isUnsecured reports whether the node manages its members over a peer port without TLS.
func (o *HostOptions) isUnsecured() bool {
	return o.Node.Voters > 0 && o.peerAddress() != "" && o.Secret == "" && o.Node.TLS == nil
}

// validateAdmission keeps a variable that was meant to hold the secret, but is empty, from opening the cluster.
func (o *HostOptions) validateAdmission() error {
	if o.isUnsecured() && !o.Node.AllowJoin {
		return errors.New(`kv: Voters is set, but Secret is empty: give every node the same Secret, made with ` +
			`"ledgerkv secret" or "openssl rand -base64 32"; ` +
			"or, to admit anyone who reaches the peer port, set AllowJoin, and off loopback also Insecure")
	}
	return o.validateExposure()
}

func (h *Host) warnUnsecured() {
	if h.opts.isUnsecured() {
		h.log.Warn("the cluster has no secret, so anyone who reaches the peer port can join it, and read and change "+
			"all data: set a secret (docs/operations/security.md)", "address", h.opts.peerAddress())
	}
}
