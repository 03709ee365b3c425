package service

import (
	"net"

	"github.com/ledgerkv/ledgerkv/internal/api/rights"
	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/secure"
)

// AdmitPort calls AdmitAddress for a listener, and closes one that is refused.
func (s *Service) AdmitPort(name string, l net.Listener, tls *secure.Identity, insecure bool) error {
	err := s.AdmitAddress(name, l.Addr(), tls, insecure)
	if err != nil {
		_ = listen.Close(l) // The refusal says more.
	}
	return err
}

// AdmitAddress must succeed before a port serves data at a local address, which is nil if there is no network.
func (s *Service) AdmitAddress(name string, local net.Addr, tls *secure.Identity, insecure bool) error {
	if tls.OpenToClients() && !tls.TakesPlain() && !insecure && listen.OffLoopback(local) {
		s.reachedByStrangers.Store(true)
	}
	return listen.SecurityOf(tls, insecure).Check(listen.Port{Name: name, Bound: local})
}

// checkStranger refuses a request without a certificate that Decide has allowed only because there are no users.
// OpenToClients is for clients with tokens, and must not let anyone on the network become the first administrator.
// reach is as for Decide.
func (s *Service) checkStranger(r *Request, k Known) (reach bool, _ *rpc.Error) {
	switch {
	case !s.reachedByStrangers.Load(), r.Who.Name != "", r.Who.Node:
		return false, nil
	case r.user != nil, r.Op.has(anonymous), k.HadUsers && r.Op.has(diagnostic):
		return false, nil
	case k.State == nil: // Another node may know the caller's token.
		return false, unknownBecause("the caller has no certificate, and no store with users is open")
	case !k.Newest:
		return true, nil
	}
	return false, rights.Denied("the cluster has no users, so only clients with the secret or a certificate " +
		`are served: add an administrator with one of those ("ledgerkv user add"), or start the nodes with --insecure`)
}
