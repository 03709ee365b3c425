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

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
)

// TestAnOpenClusterIsUpgradedAndMovesToASecret follows the changelog's steps under writes that see nothing of them.
// It can go back to the release before, during and after the move, and a start without the variable does no harm.
func TestAnOpenClusterIsUpgradedAndMovesToASecret(t *testing.T) {
	m := &members{session: session{t: t}, dir: t.TempDir(), base: freeBase(t), election: longElection}
	m.endpoints = strings.Join([]string{m.port(1, 1), m.port(2, 1), m.port(3, 1)}, ",")
	nodes := map[int]*proc{}
	launch := func(i int, more ...string) *proc {
		everywhere := strings.NewReplacer("127.0.0.1", "0.0.0.0").Replace
		ports := []string{"--client", everywhere(m.port(i, 1)), "--peer", everywhere(m.port(i, 2))}
		return m.server(i, m.name(i), slices.Concat(m.initial(), ports, more)...)
	}
	stop := func(i int) {
		if p := nodes[i]; p != nil {
			p.signal(t, syscall.SIGTERM)
			require.Zero(t, p.end(t))
			delete(nodes, i)
		}
	}
	restart := func(program string, more ...string) {
		m.program = program
		for i := 1; i <= 3; i++ {
			stop(i)
			nodes[i] = launch(i, more...)
			nodes[i].line(t, m.name(i)+" pid=")
			eventually(t, m.name(i)+" is ready", func() bool {
				if slices.Contains(more, "--secret-file") {
					return securePage(m.port(i, 3), "/readyz") == "ok\n"
				}
				status, _ := page(t, m.port(i, 3), "/readyz")
				return status == http.StatusOK
			})
		}
	}
	refuses := func(reason string, start func() *proc) {
		m.program = ""
		stop(1)
		p := start()
		require.Equal(t, cli.ExitFailed, p.end(t))
		require.Contains(t, p.errs.String(), reason)
	}
	under := func(secret string, change func()) {
		c, err := client.Open(client.Options{Endpoints: strings.Split(m.endpoints, ","), Secret: secret})
		require.NoError(t, err)
		defer c.Close()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		failed := m.writer(ctx, c, writePause())
		change()
		cancel()
		require.NoError(t, <-failed, "the writer has seen nothing")
	}

	t.Setenv(config.InsecureVariable, "true")
	m.program = *released
	for i := 1; i <= 3; i++ {
		nodes[i] = launch(i)
	}
	m.good("put", "k", "v")
	secret := succeed(t, "secret")
	withSecret := []string{"--secret-file", writeSecret(t, filepath.Join(m.dir, "secret"), secret)}
	moving := slices.Concat(withSecret, []string{"--tls-accept-plain"})
	under("", func() {
		t.Setenv(config.InsecureVariable, "")
		refuses("$"+config.InsecureVariable, func() *proc { return launch(1) })
		t.Setenv(config.InsecureVariable, "true")
		restart(*released)
		restart("")
		restart(*released)
		restart("")
		restart("", moving...)
		restart(*released) // The directories have run with TLS by now.
		restart("")
		t.Setenv(config.InsecureVariable, "")
		restart("", moving...)
	})
	under(secret, func() {
		restart("", withSecret...)
		restart(*released, withSecret...)
	})
	m.refused(cli.ExitFailed, "--secret-file", "get", "k")
	m.flags = withSecret
	require.Equal(t, "v", m.good("get", "k"))

	refuses("has run with TLS", func() *proc { return m.server(1, m.name(1), m.initial()...) }) // on loopback
}
