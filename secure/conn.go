package secure

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/base/lookup"
	"github.com/ledgerkv/ledgerkv/internal/base/seedtag"
)

// Conn is a TLS connection, or a plaintext connection if Options.AcceptPlain allows plaintext.
type Conn struct {
	raw *rawConn
	// accept detects, on first use, whether an accepted connection uses TLS. It is nil for a dialed
	// connection.
	accept func() error
	once   sync.Once
	err    error // of accept
	// refusedHook is called if the handshake of an accepted connection is rejected, and is then set
	// to nil. It belongs to the reading goroutine.
	refusedHook func()
	// secured is nil without TLS.
	secured atomic.Pointer[tls.Conn]
	// watcher is the identity that closes the connection if its certificate is revoked, or nil.
	watcher atomic.Pointer[Identity]
	// hasSecret is true if this side's identity has a secret.
	hasSecret bool
	// isClient is true if this side has dialed with a client's certificate from its secret.
	isClient bool
	// offered are the ALPN protocols of a caller at the peer port. The handshake sets them.
	offered []string
}

// rawConn is the connection below TLS. Read first returns the bytes that were read ahead.
type rawConn struct {
	net.Conn
	ahead   []byte
	closing atomic.Bool
}

// Read implements net.Conn.
func (c *rawConn) Read(b []byte) (int, error) {
	if len(c.ahead) > 0 {
		n := copy(b, c.ahead)
		c.ahead = c.ahead[n:]
		return n, nil
	}
	return c.Conn.Read(b)
}

// closeNotifyTimeout is how long Close may take to send the TLS close_notify alert.
const closeNotifyTimeout = 50 * time.Millisecond

// SetWriteDeadline implements net.Conn. Package tls allows five seconds for the close_notify alert,
// which is too long for Close to wait.
func (c *rawConn) SetWriteDeadline(t time.Time) error {
	if latest := time.Now().Add(closeNotifyTimeout); c.closing.Load() && t.After(latest) {
		t = latest
	}
	return c.Conn.SetWriteDeadline(t)
}

// Close implements net.Conn. The other side sees the close immediately, even while a forked child
// process holds a copy of the descriptor.
func (c *rawConn) Close() error {
	if tcp, ok := c.Conn.(*net.TCPConn); ok {
		_ = tcp.CloseWrite() // it may be broken already
	}
	return c.Conn.Close()
}

// inner returns the connection to read from and write to.
func (c *Conn) inner() (net.Conn, error) {
	c.once.Do(func() {
		if c.accept != nil {
			c.err = c.accept()
		}
	})
	if secured := c.secured.Load(); secured != nil {
		return secured, c.err
	}
	return c.raw, c.err
}

// HandshakeError reports that one side of a connection rejected the TLS handshake.
type HandshakeError struct{ Err error }

// Error describes why the handshake was rejected.
func (e *HandshakeError) Error() string {
	if e.Plain() {
		return "TLS: the other side does not use TLS"
	}
	if explained, ok := errors.AsType[*secretError](e.Err); ok {
		return "TLS: " + explained.advice
	}
	var remote *net.OpError
	if errors.As(e.Err, &remote) && remote.Op == remoteError {
		return "TLS: the other side refuses: " + strings.TrimPrefix(remote.Err.Error(), "tls: ")
	}
	return "TLS: " + strings.TrimPrefix(e.Err.Error(), "tls: ")
}

// remoteError is the net.OpError.Op with which package tls reports an alert from the other side.
const remoteError = "remote error"

// Plain reports whether the other side does not use TLS.
func (e *HandshakeError) Plain() bool {
	var noTLS tls.RecordHeaderError
	return errors.As(e.Err, &noTLS)
}

// Unwrap returns Err.
func (e *HandshakeError) Unwrap() error { return e.Err }

// Read implements net.Conn. It returns a *HandshakeError if the handshake is rejected.
func (c *Conn) Read(b []byte) (int, error) {
	inner, err := c.inner()
	if err != nil {
		return 0, err
	}
	n, err := inner.Read(b)
	if err != nil && c.refused(err) {
		err = c.handshakeError(err)
		if c.refusedHook != nil {
			c.refusedHook()
			c.refusedHook = nil
		}
	}
	return n, err
}

func (c *Conn) handshakeError(err error) *HandshakeError {
	if c.hasSecret {
		err = blameSecret(err, c.isClient)
	}
	return &HandshakeError{seedtag.Wrap(err, c.offered)}
}

// refused reports whether err is a rejected handshake rather than a broken connection.
func (c *Conn) refused(err error) bool {
	secured := c.secured.Load()
	var network net.Error
	var op *net.OpError
	switch {
	case secured == nil, errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF),
		errors.As(err, &network) && network.Timeout():
		return false
	case errors.As(err, &op) && (op.Op == "read" || op.Op == "write"):
		return false
	}
	return !secured.ConnectionState().HandshakeComplete || (op != nil && op.Op == remoteError)
}

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (int, error) {
	inner, err := c.inner()
	if err != nil {
		return 0, err
	}
	return inner.Write(b)
}

// Close implements net.Conn. It aborts a handshake in progress.
func (c *Conn) Close() error {
	c.raw.closing.Store(true)
	if i := c.watcher.Load(); i != nil {
		i.forget(c)
	}
	if secured := c.secured.Load(); secured != nil {
		// A Read may be writing, as package tls answers some records, and secured.Close waits for it.
		_ = c.SetWriteDeadline(time.Now().Add(closeNotifyTimeout))
		_ = secured.Close() // it doesn't matter if the alert could not be sent
		return nil
	}
	return c.raw.Close()
}

// LocalAddr implements net.Conn.
func (c *Conn) LocalAddr() net.Addr { return c.raw.LocalAddr() }

// RemoteAddr implements net.Conn.
func (c *Conn) RemoteAddr() net.Addr { return c.raw.RemoteAddr() }

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(t time.Time) error { return c.raw.Conn.SetDeadline(t) }

// SetReadDeadline implements net.Conn.
func (c *Conn) SetReadDeadline(t time.Time) error { return c.raw.Conn.SetReadDeadline(t) }

// SetWriteDeadline implements net.Conn.
func (c *Conn) SetWriteDeadline(t time.Time) error { return c.raw.SetWriteDeadline(t) }

// NetConn returns the underlying connection.
func (c *Conn) NetConn() net.Conn { return c.raw.Conn }

// State returns the TLS connection state, or nil for a plaintext connection. Call it only after the
// first successful Read.
func (c *Conn) State() *tls.ConnectionState {
	if secured := c.secured.Load(); secured != nil {
		state := secured.ConnectionState()
		return &state
	}
	return nil
}

// peer returns the certificate that the other side presented, or nil. Call it only after the first
// successful Read.
func (c *Conn) peer() *x509.Certificate {
	if state := c.State(); state != nil && len(state.PeerCertificates) > 0 {
		return state.PeerCertificates[0]
	}
	return nil
}

// plain reports whether the connection has no TLS.
func (c *Conn) plain() bool { return c.secured.Load() == nil }

// Port is a kind of listener, not a port number. It selects how [Identity.Listener] authenticates
// incoming TLS connections.
type Port uint8

const (
	// ForPeers requires the connecting side to present a node certificate.
	ForPeers Port = iota
	// ForClients requires clients to present a certificate, unless Options.OpenToClients is set.
	ForClients
	// ForAnybody does not ask clients for a certificate.
	ForAnybody
	// ForHTTP2 is like ForClients, and also negotiates HTTP/2 or HTTP/1.1.
	ForHTTP2
	// ForAnybodyKnown requires no certificate, but verifies a client certificate if one is
	// presented.
	ForAnybodyKnown
	// ForHTTP2WithTLS12 is like ForHTTP2, but also accepts TLS 1.2 with ECDHE key exchange and
	// either AES-GCM or ChaCha20-Poly1305.
	ForHTTP2WithTLS12
)

// tls12Suites are the cipher suites of ForHTTP2WithTLS12. HTTP/2 prohibits the others.
var tls12Suites = []uint16{
	tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
	tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
	tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
}

// Listener wraps l so that its connections use TLS. The argument "refused" is an optional callback,
// which a connection's Read calls if the handshake is rejected. The callback must not block. If the
// Identity is nil, Listener returns l itself.
func (i *Identity) Listener(l net.Listener, p Port, refused func()) net.Listener {
	if i == nil {
		return l
	}
	return &listener{l, i, p, refused}
}

type listener struct {
	net.Listener
	id      *Identity
	port    Port
	refused func()
}

// Accept implements net.Listener. The handshake takes place when the connection is first used, so
// that a slow one does not block Accept.
func (l *listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &Conn{raw: &rawConn{Conn: conn}, refusedHook: l.refused, hasSecret: l.id.opts.hasSecret()}
	c.accept = func() error { return l.id.accept(c, l.port) }
	return c, nil
}

// recordTypeHandshake is the first byte of a TLS connection. No frame or HTTP request begins with it.
const recordTypeHandshake = 22

func (i *Identity) accept(c *Conn, p Port) error {
	if i.opts.AcceptPlain {
		first := make([]byte, 1)
		if _, err := io.ReadFull(c.raw.Conn, first); err != nil {
			return err
		}
		c.raw.ahead = first
		if first[0] != recordTypeHandshake {
			return nil
		}
	}
	m := i.current()
	config := i.serverConfig(m, p)
	i.refuseRevoked(m, config, c)
	if p == ForPeers {
		config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			c.offered = hello.SupportedProtos
			return nil, nil
		}
	}
	c.secured.Store(tls.Server(c.raw, config))
	return nil
}

// serverConfig returns the configuration with which a port accepts connections.
func (i *Identity) serverConfig(m *material, p Port) *tls.Config {
	config := m.config()
	switch {
	case p == ForAnybody:
		config.ClientAuth = tls.NoClientCert
	case p == ForAnybodyKnown, p != ForPeers && i.opts.OpenToClients:
		config.ClientAuth = tls.VerifyClientCertIfGiven
	default:
		config.ClientAuth = tls.RequireAndVerifyClientCert
	}
	if p == ForPeers {
		config.ClientCAs, config.VerifyConnection = m.pool, m.verifyNode
	} else if m.self != nil {
		config.Certificates = nil
		config.GetCertificate = m.self.forCaller
	}
	if p == ForHTTP2WithTLS12 {
		config.MinVersion, config.CipherSuites = tls.VersionTLS12, tls12Suites
	}
	if p == ForHTTP2 || p == ForHTTP2WithTLS12 {
		// Prefer HTTP/1.1: a client that offers both wants JSON, because gRPC offers only HTTP/2.
		config.NextProtos = []string{"http/1.1", "h2"}
	}
	return config
}

// Dial connects to a node as a client. The node's certificate must be valid for the host in
// address. If Options.Config sets a ServerName, the certificate must be valid for that name
// instead. A certificate from a secret is valid for every host.
func (i *Identity) Dial(ctx context.Context, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	m := i.current()
	c := m.config()
	c.ServerName = cmp.Or(c.ServerName, host)
	if slices.ContainsFunc(m.authorities, isFromSecret) {
		c.InsecureSkipVerify = true // verifyServer does the verification instead
		c.VerifyConnection = func(s tls.ConnectionState) error { return m.verifyServer(s, host) }
	}
	return i.dial(ctx, address, m, c)
}

// ClientConfig returns a TLS configuration with the current certificates, for example for an HTTP
// client.
func (i *Identity) ClientConfig() *tls.Config {
	m := i.current()
	c := detach(m.config())
	i.refuseRevoked(m, c, nil)
	return c
}

// verifyNode rejects a certificate that is not valid for server authentication, such as a client's.
// It does not check the host name. X.509 allows any use of a certificate that names none. That is accepted
// only if this node's own certificate may be of that kind, since nothing else identifies its peers then.
func (m *material) verifyNode(s tls.ConnectionState) error {
	if lacksUsages(s.PeerCertificates[0]) && len(m.own) > 0 && !lacksUsages(m.own[0]) {
		return errors.New("expected a node's certificate with the extended key usage serverAuth, found none")
	}
	err := m.verify(s.PeerCertificates, x509.ExtKeyUsageServerAuth)
	if err == nil && m.given != nil && m.given.VerifyConnection != nil {
		return m.given.VerifyConnection(s)
	}
	return err
}

// verify checks that a chain leads to a trusted authority, and is valid now for the usage.
func (m *material) verify(chain []*x509.Certificate, usage x509.ExtKeyUsage) error {
	_, err := m.chains(chain, usage)
	return err
}

// chains is verify that also returns the paths to trusted authorities.
func (m *material) chains(chain []*x509.Certificate, usage x509.ExtKeyUsage) ([][]*x509.Certificate, error) {
	opts := x509.VerifyOptions{Roots: m.pool, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{usage}}
	for _, shown := range chain[1:] {
		if !isFromSecret(shown) { // A saved cross-certificate must not keep a retired secret valid.
			opts.Intermediates.AddCert(shown)
		}
	}
	return chain[0].Verify(opts)
}

// peerConfig returns the configuration with which a node connects to another.
func (m *material) peerConfig() *tls.Config {
	c := m.config()
	c.InsecureSkipVerify = true // verifyNode does the verification instead
	c.VerifyConnection = m.verifyNode
	return c
}

// wsaConnectionReset is the Windows error number. On Windows, syscall.ECONNRESET is an invented value.
const wsaConnectionReset = syscall.Errno(10054)

// DialPeer connects to another node. It does not check the certificate against the host in address.
// Call [Identity.CheckNode] afterwards to verify that the certificate belongs to the expected node.
func (i *Identity) DialPeer(ctx context.Context, address string) (net.Conn, error) {
	m := i.current()
	config := m.peerConfig()
	config.NextProtos = seedtag.FromContext(ctx)
	conn, err := i.dial(ctx, address, m, config)
	var noTLS tls.RecordHeaderError
	reset := errors.Is(err, syscall.ECONNRESET) || errors.Is(err, wsaConnectionReset)
	hungUp := reset || errors.Is(err, io.EOF) // its response may be lost
	if i.opts.AcceptPlain && (hungUp || errors.As(err, &noTLS)) {
		if conn, err = lookup.Dial(ctx, address); err == nil {
			return &Conn{raw: &rawConn{Conn: conn}}, nil
		}
	}
	return conn, err
}

func (i *Identity) dial(ctx context.Context, address string, m *material, config *tls.Config) (net.Conn, error) {
	conn, err := lookup.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	c := &Conn{raw: &rawConn{Conn: conn}, hasSecret: i.opts.hasSecret()}
	c.isClient = m.self != nil && i.node == ""
	i.refuseRevoked(m, config, c)
	secured := tls.Client(c.raw, config)
	c.secured.Store(secured)
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = c.Close()
		if ctx.Err() == nil && c.refused(err) {
			err = c.handshakeError(err)
		}
		return nil, err
	}
	return c, nil
}
