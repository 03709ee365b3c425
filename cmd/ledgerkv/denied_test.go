package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/secure"
)

// TestWhoHasACertificateIsNotToldToNameOne, also by verbs that open a copy of their connection.
func TestWhoHasACertificateIsNotToldToNameOne(t *testing.T) {
	t.Parallel()
	c := connect.Flags{TLS: secure.Options{Cert: "alice.crt"}}
	require.NotContains(t, c.Explain(client.ErrDenied).Error(), "--tls-cert")
}
