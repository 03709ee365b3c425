package listen

import (
	"log/slog"
	"net"
)

// Open listens at the address of a node's port as TCP does. It logs what may surprise the operator:
// where it listens, and that other machines can reach it without TLS. name is the port's name, and
// plain is true if it accepts plaintext connections.
func Open(name, address string, plain bool, log *slog.Logger) (net.Listener, error) {
	l, note, err := TCP(address)
	if err != nil {
		return nil, err
	}
	if note != "" {
		log.Warn("listening on every interface", "port", name, "address", address, "why", note)
	}
	if plain && Reachable(l) {
		log.Warn("other machines can reach this port, and it accepts connections without TLS: "+
			"set up TLS (docs/operations/security.md), or listen on 127.0.0.1; until then keep it on a private network",
			"port", name, "address", address)
	}
	return l, nil
}

// Reachable reports whether other machines may reach a listener.
func Reachable(l net.Listener) bool {
	if own, ok := l.(*listener); ok {
		l = own.TCPListener
	}
	tcp, ok := l.Addr().(*net.TCPAddr)
	return ok && !tcp.IP.IsLoopback()
}
