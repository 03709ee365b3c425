package listen

import (
	"errors"
	"log/slog"
	"net"
)

// Open listens at the address of a node's port as TCP does, unless Security.Check refuses that. It logs what may
// surprise the operator: where it listens, and that other machines can reach it without TLS.
func Open(name, address string, s Security, log *slog.Logger) (net.Listener, error) {
	if err := s.Check(Port{Name: name, Address: address}); err != nil {
		return nil, err
	}
	l, note, err := TCP(address)
	if err != nil {
		return nil, err
	}
	if err := s.Check(Port{Name: name, Bound: l.Addr()}); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	if note != "" {
		log.Warn("listening on every interface", "port", name, "address", address, "why", note)
	}
	if s.takesPlain && Reachable(l) {
		log.Warn("other machines can reach this port, and it accepts connections without TLS: "+
			"keep it on a private network until TLS is enforced (docs/operations/security.md)",
			"port", name, "address", address)
	}
	return l, nil
}
