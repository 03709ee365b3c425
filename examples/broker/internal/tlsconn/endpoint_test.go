package tlsconn

import (
	"crypto/tls"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/secure"
)

// issue writes a new authority and a certificate for 127.0.0.1 into dir.
func issue(t *testing.T, dir string) config.TLSFiles {
	authority, root, err := secure.NewAuthority("c", 24*time.Hour)
	require.NoError(t, err)
	pair, err := authority.Node("n", []string{"127.0.0.1"}, time.Hour)
	require.NoError(t, err)
	write := func(name string, content []byte) string {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
		return filepath.Join(dir, name)
	}
	return config.TLSFiles{Cert: write("cert", pair.Cert), Key: write("key", pair.Key), Trusted: write("ca", root.Cert)}
}

func load(t *testing.T, settings config.TLS) *Endpoint {
	e, err := Load(settings)
	require.NoError(t, err)
	return e
}

// connect sends some bytes from a client with the settings, and returns the server's error.
func connect(t *testing.T, server *Endpoint, settings config.TLS) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	defer client.Close()
	if c := load(t, settings).ClientConfig(l.Addr().String()); c != nil {
		client = tls.Client(client, c)
	}
	go func() { _, _ = client.Write([]byte("\x00abc")) }()
	conn, err := l.Accept()
	require.NoError(t, err)
	defer conn.Close()
	stream, err := server.Accept(conn)
	if err == nil {
		got := make([]byte, 4)
		_, err = io.ReadFull(stream, got)
		require.Equal(t, "\x00abc", string(got))
	}
	return err
}

func TestModes(t *testing.T) {
	plain, trusting := config.TLS{}, config.TLS{Dial: true, TrustAnyServer: true}
	permissive := load(t, config.TLS{})
	require.NoError(t, connect(t, permissive, plain))
	require.NoError(t, connect(t, permissive, trusting))
	disabled := load(t, config.TLS{Mode: config.TLSDisabled})
	require.NoError(t, connect(t, disabled, plain))
	require.ErrorContains(t, connect(t, disabled, trusting), "disabled")
	enforcing := load(t, config.TLS{Mode: config.TLSEnforcing})
	require.ErrorContains(t, connect(t, enforcing, plain), "enforcing")
	require.NoError(t, connect(t, enforcing, trusting))
}

func TestBothSidesAreVerifiedWithTheCurrentFiles(t *testing.T) {
	dir := t.TempDir()
	files, other := issue(t, dir), issue(t, t.TempDir())
	server := load(t, config.TLS{Server: files, ClientAuth: tls.RequireAndVerifyClientCert})
	client := func(own config.TLSFiles, trusted string) config.TLS {
		return config.TLS{Dial: true, Client: config.TLSFiles{Cert: own.Cert, Key: own.Key, Trusted: trusted}}
	}
	require.NoError(t, connect(t, server, client(files, files.Trusted)))
	require.Error(t, connect(t, server, client(config.TLSFiles{}, files.Trusted)))
	require.Error(t, connect(t, server, client(other, files.Trusted)))
	require.Error(t, connect(t, server, client(files, other.Trusted)))

	poll := func() error {
		_, _ = server.certificates.Poll()
		_, err := server.certificates.Poll()
		return err
	}
	issue(t, dir)
	require.Error(t, connect(t, server, client(files, files.Trusted)))
	require.NoError(t, poll())
	require.NoError(t, connect(t, server, client(files, files.Trusted)))
	require.NoError(t, os.Rename(other.Key, files.Key))
	require.ErrorContains(t, poll(), files.Key)
	require.Error(t, connect(t, server, client(config.TLSFiles{}, files.Trusted)))
	require.Len(t, server.certificates.Get().server.own, 1)
}

func TestAHandshakeIsBoundedInTimeAndSize(t *testing.T) {
	server := load(t, config.TLS{})
	// A ClientHello that announces 65,535 bytes, in records of 16 KiB.
	record := append([]byte{handshakeRecord, 3, 1, 0x40, 0, 1, 0, 0xff, 0xff}, make([]byte, 16<<10-4)...)
	for records, want := range map[int]string{1: "timeout", 5: "longer than"} {
		synctest.Test(t, func(t *testing.T) {
			conn, client := net.Pipe()
			defer conn.Close()
			go func() {
				for range records {
					_, _ = client.Write(record)
				}
			}()
			began := time.Now()
			_, err := server.Accept(conn)
			require.ErrorContains(t, err, want)
			require.LessOrEqual(t, time.Since(began), handshakeTimeout)
		})
	}
}

func TestATruncatedBundleIsRefused(t *testing.T) {
	t.Parallel()
	files := issue(t, t.TempDir())
	for _, path := range []string{files.Trusted, files.Cert} {
		one, err := os.ReadFile(path)
		require.NoError(t, err)
		two := []byte(string(one) + string(one))
		for _, kept := range []int{3, len(one) / 2, len(one) - 3} {
			require.NoError(t, os.WriteFile(path, two[:len(one)+kept], 0o600))
			_, err := Load(config.TLS{Server: files})
			require.ErrorContains(t, err, "only 1 of 2 certificates in "+path)
		}
		require.NoError(t, os.WriteFile(path, two, 0o600))
		load(t, config.TLS{Server: files})
	}
}

func TestAKeyInPlaceOfItsFileIsNotShown(t *testing.T) {
	files := issue(t, t.TempDir())
	files.Key = "MIGHAgEAMBMGByqGSM49"
	for setting, settings := range map[string]config.TLS{
		"tls.server.keyPath": {Server: files}, "tls.client.keyPath": {Client: files},
	} {
		_, err := Load(settings)
		require.ErrorIs(t, err, os.ErrNotExist)
		require.ErrorContains(t, err, setting)
		require.NotContains(t, err.Error(), files.Key)
	}
}
