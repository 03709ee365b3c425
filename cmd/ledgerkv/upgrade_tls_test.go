//go:build long

package main

import (
	"context"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/access"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/secure"
)

// TestAClusterIsClosed: it is upgraded and changes to TLS, node by node in two rounds, and gets its
// users, under writes that see nothing of it.
func TestAClusterIsClosed(t *testing.T) {
	t.Parallel()
	m, nodes := newMembersOf(t, *released)
	m.program = "" // from now on
	certs := filepath.Join(m.dir, "certs")
	file := func(name string) string { return filepath.Join(certs, name) }
	for _, args := range [][]string{
		{"cert", "ca"}, {"cert", "node", "n1", "127.0.0.1"}, {"cert", "node", "n2", "127.0.0.1"},
		{"cert", "node", "n3", "127.0.0.1"}, {"cert", "client", "alice"}, {"cert", "client", "root"},
	} {
		r := run(append(args, "--dir", certs)...)
		require.Zero(t, r.status, r.err)
	}
	as := func(name string) session {
		s := m.session
		s.flags = []string{
			"--tls-ca", file("ca.crt"), "--tls-cert", file(name + ".crt"), "--tls-key", file(name + ".key"),
		}
		return s
	}
	restart := func(more ...string) {
		for i := 1; i <= 3; i++ {
			nodes[i].signal(t, syscall.SIGTERM)
			<-nodes[i].done
			name := m.name(i)
			nodes[i] = m.server(i, name, slices.Concat(m.initial(), as(name).flags, more)...)
			eventually(t, name+" is ready", func() bool { return securePage(m.port(i, 3), "/readyz") == "ok\n" })
		}
	}
	under := func(o client.Options, change func()) {
		o.Endpoints = strings.Split(m.endpoints, ",")
		c, err := client.Open(o)
		require.NoError(t, err)
		defer c.Close()
		ctx, stop := context.WithCancel(context.Background())
		defer stop()
		failed := m.writer(ctx, c, writePause())
		change()
		stop()
		require.NoError(t, <-failed, "the writer has seen nothing")
	}
	under(client.Options{}, func() { restart("--tls-accept-plain") })
	id := m.awaitCatalog(3)
	alice, err := secure.Load(secure.Options{Cert: file("alice.crt"), Key: file("alice.key"), CA: file("ca.crt")})
	require.NoError(t, err)
	under(client.Options{TLS: alice}, func() {
		restart()
		root := as("root")
		root.good("role", "set", "writer", "read,write *")
		root.good("user", "add", "root=admin", "alice=writer")
		restart() // a node that comes back knows that there are users
	})
	require.Equal(t, id, as("root").awaitCatalog(3))

	for reason, flags := range map[string][]string{
		"this port accepts only TLS connections": nil,
		"certificate required":                   {"--tls-ca", file("ca.crt")},
	} {
		eventually(t, "it says: "+reason, func() bool { // a busy machine may not get as far in time
			r := runIn("", append([]string{"get", "k", "--endpoints", m.port(1, 1), "--timeout", "500ms"}, flags...)...)
			return r.status == cli.ExitFailed && strings.Contains(r.err, reason)
		})
	}
	status, text := page(t, m.port(1, 3), "/readyz")
	require.Equal(t, http.StatusBadRequest, status)
	require.Contains(t, text, "this port accepts only HTTPS")
	m.session = as("alice")
	m.refused(cli.ExitFailed, "the user alice may not administrate", "user", "list")
	require.Equal(t, "v", m.good("get", "k"))
	require.Contains(t, securePage(m.port(1, 3), "/metrics"), "ledgerkv_certificate_expiry_time_seconds 1.")

	authority, err := (&access.Certificates{Dir: certs}).Authority()
	require.NoError(t, err)
	ending, err := authority.Node("n1", []string{"127.0.0.1"}, 14*time.Minute) // It has been valid for an hour.
	require.NoError(t, err)
	require.NoError(t, (&access.Certificates{Dir: certs, Replace: true}).Save("n1", ending))
	eventually(t, "the new certificate is in use, and warned of", func() bool {
		return strings.Contains(m.good("status"), "n1: the node has a certificate that expires in ")
	})
}
