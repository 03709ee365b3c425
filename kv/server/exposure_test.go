package server_test

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/listen"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/server"
	"github.com/ledgerkv/ledgerkv/node"
	"github.com/ledgerkv/ledgerkv/node/transport"
)

const exposureSecret = "Zk3vQ8pLr1XwT7uYb2NcH5dJm9AeG4sKo6fVi0RxWqE="

func TestAPortOffLoopbackNeedsASecretOrInsecure(t *testing.T) {
	t.Parallel()
	ports := func(p server.PortOptions) kv.Options { return kv.Options{Frontends: []kv.Frontend{server.Frontend(p)}} }
	everywhere := func() net.Listener {
		l, err := net.Listen("tcp", "0.0.0.0:0")
		require.NoError(t, err)
		return l
	}
	data := server.AdminAccess{Data: server.AccessOpen}
	for name, options := range map[string]func() kv.Options{
		"Listen":         func() kv.Options { return kv.Options{Listen: ":0"} },
		"Peers":          func() kv.Options { return kv.Options{Peers: []kv.Peer{{ID: "n1", Address: "0.0.0.0:0"}}} },
		"Client":         func() kv.Options { return ports(server.PortOptions{Client: "0.0.0.0:0"}) },
		"ClientListener": func() kv.Options { return ports(server.PortOptions{ClientListener: everywhere()}) },
		"Admin": func() kv.Options {
			return ports(server.PortOptions{Client: "127.0.0.1:0", Admin: ":0", AdminAccess: data})
		},
		"AdminListener": func() kv.Options {
			return ports(server.PortOptions{Client: "127.0.0.1:0", AdminListener: everywhere(), AdminAccess: data})
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "data")
			open := func(secret string, insecure bool) error {
				opts := options()
				opts.Dir = dir
				opts.Logger = silent
				opts.Secret = secret
				opts.Insecure = insecure
				s, err := kv.Open(opts)
				if err != nil {
					return err
				}
				return s.Close()
			}
			require.ErrorIs(t, open("", false), listen.ErrUnprotected)
			require.NoDirExists(t, dir)
			require.NoError(t, open("", true))
			require.NoError(t, open(exposureSecret, false))
		})
	}
	opts := ports(server.PortOptions{Client: "127.0.0.1:0", Admin: ":0"})
	opts.Dir = "data"
	require.NoError(t, opts.Validate(), "probes need the admin port")
}

func TestANodeOrATransportAloneRefusesAPortOffLoopback(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	_, err := node.Open(node.Options{Dir: dir, Listen: ":0", Logger: silent})
	require.ErrorIs(t, err, listen.ErrUnprotected)
	require.NoDirExists(t, dir)
	_, err = transport.NewTCP(transport.TCPOptions{Address: ":0"})
	require.ErrorIs(t, err, listen.ErrUnprotected)
}

func TestADirectoryThatHasRunWithTLSNeedsItsSecretOrInsecure(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	open := func(opts kv.Options) error {
		opts.Dir = dir
		opts.Logger = silent
		s, err := kv.Open(opts)
		if err != nil {
			return err
		}
		return s.Close()
	}
	require.NoError(t, open(kv.Options{}))
	require.ErrorContains(t, open(kv.Options{Node: "other", Secret: exposureSecret}), "nothing was changed")
	require.NoError(t, open(kv.Options{}), "another node's start has left no mark")

	require.NoError(t, open(kv.Options{Secret: exposureSecret}))
	require.ErrorContains(t, open(kv.Options{Listen: "127.0.0.1:0"}), "has run with TLS")
	require.NoError(t, open(kv.Options{Insecure: true}))
	require.ErrorContains(t, open(kv.Options{}), "has run with TLS", "Insecure is for one start")
	require.NoError(t, open(kv.Options{Secret: exposureSecret}))

	require.NoError(t, os.Remove(filepath.Join(dir, "TLS")))
	require.NoError(t, open(kv.Options{}))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "REVOKED"), nil, 0o600))
	require.ErrorContains(t, open(kv.Options{}), "has run with TLS", "as release 0.11 leaves it")
}
