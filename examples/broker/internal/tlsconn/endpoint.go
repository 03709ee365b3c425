package tlsconn

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/reload"
)

const (
	// handshakeRecord begins a TLS connection. A frame that began with it would exceed 16 MiB.
	handshakeRecord = 0x16
	// handshakeTimeout and maxHandshakeBytes bound a client's handshake.
	handshakeTimeout  = 10 * time.Second
	maxHandshakeBytes = 64 << 10
)

// Endpoint is the TLS setup of a process. It is safe for concurrent use.
type Endpoint struct {
	settings     config.TLS
	certificates *reload.Value[certificates]
}

// Load reads the certificates.
func Load(settings config.TLS) (*Endpoint, error) {
	s, c := settings.Server, settings.Client
	read := func() ([]reload.File, error) {
		files, err := reload.Read(s.Cert, s.Key, s.Trusted, c.Cert, c.Key, c.Trusted)
		err = reload.HideName(err, "tls.server.keyPath", s.Key)
		return files, reload.HideName(err, "tls.client.keyPath", c.Key)
	}
	loaded, err := reload.Load(read, parseCertificates)
	if err != nil {
		return nil, fmt.Errorf("loading the TLS certificates: %w", err)
	}
	return &Endpoint{settings, loaded}, nil
}

// Watch reloads the certificates until ctx is done. Open connections are not affected.
func (e *Endpoint) Watch(ctx context.Context, log *slog.Logger) {
	if none := (config.TLSFiles{}); e.settings.Server != none || e.settings.Client != none {
		e.certificates.Watch(ctx, "TLS certificates", log)
	}
}

// ClientConfig returns the configuration for a connection to host:port, or nil if it is to be plain.
// A nil Endpoint uses no TLS.
func (e *Endpoint) ClientConfig(address string) *tls.Config {
	if e == nil || !e.settings.Dial {
		return nil
	}
	host, _, _ := net.SplitHostPort(address)
	id := e.certificates.Get().client
	return &tls.Config{
		ServerName: host, Certificates: id.own, RootCAs: id.authorities, InsecureSkipVerify: e.settings.TrustAnyServer,
	}
}

// Accept waits for a client's first byte, and returns the stream of its frames. The caller sets the
// deadline for that byte, and closes conn.
func (e *Endpoint) Accept(conn net.Conn) (net.Conn, error) {
	in := &sniffed{Conn: conn, first: make([]byte, 1)}
	if _, err := io.ReadFull(conn, in.first); err != nil {
		return nil, err
	}
	switch usesTLS := in.first[0] == handshakeRecord; {
	case usesTLS && e.settings.Mode == config.TLSDisabled:
		return nil, errors.New("the client uses TLS, which is disabled")
	case !usesTLS && e.settings.Mode == config.TLSEnforcing:
		return nil, errors.New("the client does not use TLS, and tls.server.mode=enforcing")
	case !usesTLS:
		return in, nil
	}
	secured, err := e.handshake(in)
	if err != nil { // not wrapped, because servers do not log network errors
		return nil, errors.New("the TLS handshake failed: " + err.Error())
	}
	return secured, nil
}

func (e *Endpoint) handshake(in *sniffed) (_ net.Conn, err error) {
	id := e.certificates.Get().server
	if id.own == nil {
		if id.own, err = selfSigned(); err != nil {
			return nil, err
		}
	}
	// Without session tickets, every connection is checked against the current authorities.
	secured := tls.Server(in, &tls.Config{
		Certificates: id.own, ClientCAs: id.authorities, ClientAuth: e.settings.ClientAuth,
		SessionTicketsDisabled: true,
	})
	_ = in.SetDeadline(time.Now().Add(handshakeTimeout))
	in.limit = &io.LimitedReader{R: in.Conn, N: maxHandshakeBytes}
	if err := secured.Handshake(); err != nil && in.limit.N == 0 {
		return nil, fmt.Errorf("it is longer than %d bytes", maxHandshakeBytes)
	} else if err != nil {
		return nil, err
	}
	in.limit = nil
	return secured, in.SetDeadline(time.Time{})
}

// sniffed is a connection whose first byte has been read already.
type sniffed struct {
	net.Conn
	first []byte
	// limit is set during the handshake.
	limit *io.LimitedReader
}

func (s *sniffed) Read(b []byte) (int, error) {
	switch {
	case len(s.first) > 0:
		n := copy(b, s.first)
		s.first = s.first[n:]
		return n, nil
	case s.limit != nil:
		return s.limit.Read(b)
	}
	return s.Conn.Read(b)
}
