package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	accesscmd "github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/access"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/kv/access"
)

// TestTokens: a cluster with users serves clients that present a token, in any of three ways.
func TestTokens(t *testing.T) {
	t.Parallel()
	s := oneNode(t)
	c, err := client.Open(client.Options{Endpoints: strings.Split(s.endpoints, ",")})
	require.NoError(t, err)
	defer c.Close()
	_, err = c.ChangeAccess(t.Context(), 0, access.SetUser(access.User{Name: "root", Roles: []string{access.AdminRole}}),
		access.SetToken(access.Token{Hash: access.HashToken("t0ken-value"), User: "root"}))
	require.NoError(t, err)

	file := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(file, []byte("t0ken-value\n"), 0o600))
	s.good("put", "k", "v", "--token-file", file)
	require.Equal(t, "v", s.good("get", "k", "--token", "t0ken-value"))
	cmd := command(t, "get", "k", "--endpoints", s.endpoints)
	cmd.Env = append(cmd.Env, connect.UserTokenVariable+"=t0ken-value")
	out, err := cmd.Output()
	require.NoError(t, err)
	require.Equal(t, "v", string(out))
	require.NotContains(t, run("get", "--help").out, "t0ken-value")

	for says, flags := range map[string][]string{
		"this cluster has users: present a client certificate or a token": nil,
		"the token is not known here, or was revoked":                     {"--token", "wrong"},
		"expected a token and nothing else":                               {"--token-file", os.DevNull},
	} {
		r := s.run(append([]string{"get", "k"}, flags...)...)
		require.Equal(t, cli.ExitFailed, r.status)
		require.Contains(t, r.err, says)
	}
	require.Equal(t, cli.ExitMisuse, s.run("get", "k", "--token", "t0ken-value", "--token-file", file).status)
}

func TestAListedPasswordShowsNoPartOfItsHash(t *testing.T) {
	password := access.Password("alice", access.HashToken("t0ken-value"), [16]byte{1})
	require.Equal(t, accesscmd.TokenJSON{ID: "password:alice", User: "alice"}, accesscmd.DescribeToken(password))
}

func TestThePasswordIDNamesAllPasswordsOfTheUser(t *testing.T) {
	current := access.Password("alice", access.HashToken("current"), [16]byte{1})
	restored := access.Password("alice", access.HashToken("restored"), [16]byte{2})
	state, _, err := new(access.State).Apply([]access.Change{
		access.SetUser(access.User{Name: "alice", Roles: []string{access.AdminRole}}),
		access.SetToken(current), access.SetToken(restored),
		access.SetToken(access.Token{Hash: access.HashToken("token"), User: "alice"}),
	})
	require.NoError(t, err)
	found, err := accesscmd.FindTokens(state, "password:alice")
	require.NoError(t, err)
	require.ElementsMatch(t, []access.Token{current, restored}, found)
}
