package secure

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

const day = 24 * time.Hour

// files is a directory with an authority and what it has made.
type files struct {
	t         *testing.T
	dir       string
	authority *Authority
}

func newFiles(t *testing.T, cluster string) *files {
	a, pair, err := NewAuthority(cluster, 30*day)
	require.NoError(t, err)
	f := &files{t, t.TempDir(), a}
	f.write("ca", pair)
	return f
}

func (f *files) path(name string) string { return filepath.Join(f.dir, name) }

func (f *files) write(name string, p Pair) {
	require.NoError(f.t, os.WriteFile(f.path(name+".crt"), p.Cert, 0o600))
	require.NoError(f.t, os.WriteFile(f.path(name+".key"), p.Key, 0o600))
}

func (f *files) options(name string) Options {
	return Options{Cert: f.path(name + ".crt"), Key: f.path(name + ".key"), CA: f.path("ca.crt")}
}

func (f *files) node(id string, change ...func(*Options)) *Identity {
	p, err := f.authority.Node(id, []string{"127.0.0.1", id + ".test"}, day)
	require.NoError(f.t, err)
	f.write(id, p)
	return f.load(id, change...)
}

func (f *files) client(name string) *Identity {
	p, err := f.authority.Client(name, day)
	require.NoError(f.t, err)
	f.write(name, p)
	return f.load(name)
}

func (f *files) load(name string, change ...func(*Options)) *Identity {
	o := f.options(name)
	for _, c := range change {
		c(&o)
	}
	id, err := Load(o)
	require.NoError(f.t, err)
	return id
}

// echo serves one connection at a time, and reports the result of each: nil once it has echoed a byte.
type echo struct {
	address string
	conns   chan net.Conn
	ends    chan error
}

func listen(t *testing.T, id *Identity, p Port) *echo {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	l = id.Listener(l, p, nil)
	e := &echo{l.Addr().String(), make(chan net.Conn, 10), make(chan error, 10)}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			b := make([]byte, 1)
			_, err = io.ReadFull(conn, b)
			if b[0] == recordTypeHandshake { // as a node that knows no TLS does
				_, _ = conn.Write([]byte("LW, expected a frame"))
				err = errors.New("this is no frame")
			} else if err == nil {
				_, err = conn.Write(b)
			}
			if err != nil {
				conn.Close()
			}
			e.ends <- err
			e.conns <- conn
		}
	}()
	return e
}

// say sends some bytes, as many as the header of a record of TLS, and waits for the first to come
// back.
func say(conn net.Conn) error {
	defer conn.Close()
	if _, err := conn.Write([]byte("LWhello")); err != nil {
		return err
	}
	_, err := io.ReadFull(conn, make([]byte, 1))
	return err
}

func TestWhoIsLetIn(t *testing.T) {
	ours, theirs := newFiles(t, "prod"), newFiles(t, "prod")
	n1, n2, alice := ours.node("n1"), ours.node("n2"), ours.client("alice")
	onlyCA, err := Load(Options{CA: ours.path("ca.crt")})
	require.NoError(t, err)
	stranger := theirs.client("bob")
	for _, c := range []struct {
		name string
		port Port
		dial func(address string) (net.Conn, error)
		fine bool
	}{
		{"another node", ForPeers, func(a string) (net.Conn, error) { return n2.DialPeer(t.Context(), a) }, true},
		{"a client", ForClients, func(a string) (net.Conn, error) { return alice.Dial(t.Context(), a) }, true},
		{"a client without a certificate", ForClients, func(a string) (net.Conn, error) { return onlyCA.Dial(t.Context(), a) }, false},
		{"a browser", ForAnybody, func(a string) (net.Conn, error) { return onlyCA.Dial(t.Context(), a) }, true},
		{"a client of another authority", ForClients, func(a string) (net.Conn, error) { return stranger.Dial(t.Context(), a) }, false},
		{"a node of another authority", ForPeers, func(a string) (net.Conn, error) { return theirs.node("n2").DialPeer(t.Context(), a) }, false},
		{"somebody without TLS", ForClients, func(a string) (net.Conn, error) { return net.Dial("tcp", a) }, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			at := listen(t, n1, c.port)
			conn, err := c.dial(at.address)
			if err == nil {
				err = say(conn)
			}
			said := <-at.ends
			if c.fine {
				require.NoError(t, err)
				require.NoError(t, said)
				return
			}
			require.Error(t, err)
			var refused *HandshakeError
			require.ErrorAs(t, said, &refused, "the node can say why")
			require.Equal(t, c.name == "somebody without TLS", refused.Plain())
		})
	}
}

func TestANodeIsWhoItsCertificateSays(t *testing.T) {
	f := newFiles(t, "prod")
	n1, n2 := f.node("n1"), f.node("n2")
	at := listen(t, n1, ForPeers)
	conn, err := n2.DialPeer(t.Context(), at.address)
	require.NoError(t, err)
	require.NoError(t, n2.CheckNode(conn, "n1", "prod"))
	require.ErrorContains(t, n2.CheckNode(conn, "n3", "prod"),
		"expected a certificate for the node n3, found one for 127.0.0.1, n1, n1.test"[:47])
	require.ErrorContains(t, n2.CheckNode(conn, "n1", "dev"), `expected a certificate for the cluster "dev", found one for "prod"`)
	require.NoError(t, say(conn))
	require.NoError(t, n1.CheckNode(<-at.conns, "n2", "prod"))
}

// TestAClusterChangesToTLS: a node that takes both speaks with one that knows no TLS yet, both
// ways.
func TestAClusterChangesToTLS(t *testing.T) {
	f := newFiles(t, "prod")
	n1 := f.node("n1", func(o *Options) { o.AcceptPlain = true })
	plain, both := listen(t, nil, ForPeers), listen(t, n1, ForPeers)
	conn, err := n1.DialPeer(t.Context(), plain.address)
	require.NoError(t, err)
	require.NoError(t, n1.CheckNode(conn, "n2", "prod"), "it can't be checked")
	<-plain.ends // the attempt with TLS
	require.NoError(t, say(conn))
	conn, err = net.Dial("tcp", both.address)
	require.NoError(t, err)
	require.NoError(t, say(conn))
	conn, err = f.node("n2").DialPeer(t.Context(), both.address)
	require.NoError(t, err)
	require.NoError(t, say(conn))
}

// lookAgain has an identity look at its files with the next connection.
func (i *Identity) lookAgain() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.lookedAt = time.Time{}
}

func TestAnExpiredCertificateDoesNotReplaceAValidOne(t *testing.T) {
	f := newFiles(t, "prod")
	n1 := f.node("n1")
	before := n1.Expires()
	expired, err := f.authority.Node("n1", nil, -time.Minute)
	require.NoError(t, err)
	f.write("n1", expired)
	n1.reload(make(chan struct{}))
	require.ErrorContains(t, n1.Failure(), "has expired on")
	require.Equal(t, before, n1.Expires())
}

func TestFilesAreReadAgain(t *testing.T) {
	f := newFiles(t, "prod")
	n1 := f.node("n1")
	before := n1.Expires()
	longer, err := f.authority.Node("n1", nil, 20*day)
	require.NoError(t, err)
	require.NoError(t, os.Rename(f.path("n1.crt"), f.path("n1.old")))
	require.NoError(t, os.WriteFile(f.path("n1.crt"), longer.Cert, 0o600))
	n1.lookAgain()
	require.ErrorContains(t, n1.Failure(), "private key does not match", "the key is still the old one")
	require.Equal(t, before, n1.Expires())
	require.NoError(t, os.Rename(f.path("n1.old"), f.path("n1.crt")))
	n1.lookAgain()
	require.NoError(t, n1.Failure(), "it was put back")
	f.write("n1", longer)
	n1.lookAgain()
	require.NoError(t, n1.Failure())
	require.Greater(t, n1.Expires(), before)

	at, alice := listen(t, n1, ForClients), f.client("alice")
	conn, err := alice.Dial(t.Context(), at.address)
	require.ErrorContains(t, err, "doesn't contain any IP SANs", "that is the new one")
	require.Nil(t, conn)
	<-at.ends
	other := newFiles(t, "prod")
	ca, err := os.ReadFile(other.path("ca.crt"))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(f.path("ca.crt"), ca, 0o600))
	n1.lookAgain()
	conn, err = alice.DialPeer(t.Context(), at.address) // which minds no host
	if err == nil {
		err = say(conn)
	}
	require.Error(t, err, "its authority is not accepted any more")
	require.Error(t, <-at.ends)
}

func TestWhatCantBeLoaded(t *testing.T) {
	f := newFiles(t, "prod")
	f.node("n1")
	f.client("alice")
	old, err := f.authority.Node("old", nil, -time.Minute)
	require.NoError(t, err)
	f.write("old", old)
	ca, err := os.ReadFile(f.path("ca.crt"))
	require.NoError(t, err)
	half := append(bytes.Clone(ca), ca[:len(ca)/2]...) // as if two authorities were still being copied there
	require.NoError(t, os.WriteFile(f.path("half.crt"), half, 0o600))
	for want, o := range map[string]Options{
		"only 1 of 2 certificates":         {CA: f.path("half.crt")},
		syscall.ENOENT.Error():             f.options("none"),
		"expected certificates in PEM":     {CA: f.path("n1.key")},
		"private key does not match":       {Cert: f.path("n1.crt"), Key: f.path("alice.key")},
		"expected a certificate and its":   {Cert: f.path("n1.crt")},
		"has expired on":                   f.options("old"),
		"reading the authorities":          {CA: f.path("none.crt")},
		"failed to find any PEM data":      {Cert: f.path("empty"), Key: f.path("n1.key")},
		"expected a certificate and its k": {Key: f.path("n1.key")},
	} {
		require.NoError(t, os.WriteFile(f.path("empty"), nil, 0o600))
		_, err := Load(o)
		require.ErrorContains(t, err, want)
	}
	_, err = f.authority.Client("alice", 40*day)
	require.ErrorContains(t, err, "before the certificate would")
}

func TestAPeerThatResetsTheHandshakeIsDialedWithoutTLS(t *testing.T) {
	n1 := newFiles(t, "prod").node("n1", func(o *Options) { o.AcceptPlain = true })
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	reset := make(chan error, 1)
	go func() {
		conn, err := l.Accept()
		if err == nil {
			_, err = conn.Read(make([]byte, 1))
			err = errors.Join(err, conn.(*net.TCPConn).SetLinger(0), conn.Close())
		}
		reset <- err
	}()
	conn, err := n1.DialPeer(t.Context(), l.Addr().String())
	require.NoError(t, err)
	require.NoError(t, conn.Close())
	require.NoError(t, <-reset)
}

// TestCloseWaitsForNobody: Close waits neither for a silent peer nor for one that reads nothing.
func TestCloseWaitsForNobody(t *testing.T) {
	f := newFiles(t, "prod")
	n1 := f.node("n1", func(o *Options) { o.AcceptPlain = true })
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	secured := n1.Listener(l, ForClients, nil)
	silent, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	defer silent.Close()
	conn, err := secured.Accept()
	require.NoError(t, err)
	ended := make(chan error, 1)
	go func() {
		_, err := conn.Read(make([]byte, 1))
		ended <- err
	}()
	require.NoError(t, conn.Close())
	require.ErrorIs(t, <-ended, net.ErrClosed)

	alice := f.client("alice")
	accepted := make(chan net.Conn, 1)
	go func() {
		conn, err := secured.Accept()
		if err == nil {
			_, err = io.ReadFull(conn, make([]byte, 1))
		}
		if err == nil {
			accepted <- conn
		}
	}()
	reader, err := alice.Dial(t.Context(), l.Addr().String())
	require.NoError(t, err)
	defer reader.Close()
	_, err = reader.Write([]byte("x"))
	require.NoError(t, err)
	conn = <-accepted
	require.NoError(t, conn.SetWriteDeadline(time.Now().Add(100*time.Millisecond)))
	for err == nil {
		_, err = conn.Write(make([]byte, 1<<16))
	}
	require.True(t, errors.Is(err, os.ErrDeadlineExceeded))
	began := time.Now()
	require.NoError(t, conn.Close())
	require.Less(t, time.Since(began), 3*time.Second, "package tls would wait for five")
}

// TestAnAuthorityBetween: only the first one is in ca.crt; the other comes with each certificate.
func TestAnAuthorityBetween(t *testing.T) {
	f := newFiles(t, "prod")
	c := &x509.Certificate{
		Subject: pkix.Name{CommonName: "nodes", Organization: []string{"prod"}}, IsCA: true,
		BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	pair, err := f.authority.sign(c, 10*day)
	require.NoError(t, err)
	between, err := OpenAuthority(pair)
	require.NoError(t, err)
	load := func(id string) *Identity {
		p, err := between.Node(id, []string{"127.0.0.1"}, day)
		require.NoError(t, err)
		p.Cert = append(p.Cert, pair.Cert...)
		f.write(id, p)
		return f.load(id)
	}
	n1, n2 := load("n1"), load("n2")
	at := listen(t, n1, ForPeers)
	conn, err := n2.DialPeer(t.Context(), at.address)
	require.NoError(t, err)
	require.NoError(t, n2.CheckNode(conn, "n1", "prod"))
	require.NoError(t, say(conn))
	require.NoError(t, n1.CheckNode(<-at.conns, "n2", "prod"))
}

// TestCertificatesNameClientsWhereNoneIsNeeded: some users have tokens, others certificates.
func TestCertificatesNameClientsWhereNoneIsNeeded(t *testing.T) {
	f := newFiles(t, "prod")
	at := listen(t, f.node("n1", func(o *Options) { o.OpenToClients = true }), ForClients)
	nameless, err := Load(Options{CA: f.path("ca.crt")})
	require.NoError(t, err)
	for want, id := range map[string]*Identity{"alice": f.client("alice"), "": nameless} {
		conn, err := id.Dial(t.Context(), at.address)
		require.NoError(t, err)
		require.NoError(t, say(conn))
		name, _ := NameOf(<-at.conns)
		require.Equal(t, want, name)
	}
}

// Failure returns an error if the identity's files have changed but could not be reloaded.
// Otherwise it returns nil. After a failed reload, the identity keeps using the previous
// certificates or the previous revocation list.
func (i *Identity) Failure() error {
	i.current()
	i.mu.Lock()
	defer i.mu.Unlock()
	return errors.Join(i.failure, i.crlFailure)
}
