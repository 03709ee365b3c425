package serve

import (
	"bytes"
	"log/slog"
	"net"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
)

func TestParsePorts(t *testing.T) {
	t.Parallel()
	require.Empty(t, parsePorts("\n"))
	require.Equal(t, []ports{{8080, 8080}, {9000, 9010}}, parsePorts("8080,9000-9010\n"))
}

// A port in the ephemeral range is reported once, with the flag that changes it.
func TestEphemeralPortsAreNamed(t *testing.T) {
	t.Parallel()
	lowest, highest, reserved := ephemeralPorts()
	if lowest > highest {
		return // the system doesn't say
	}
	risky := highest
	for _, r := range reserved {
		require.False(t, r.has(risky), "this machine reserves the last port of the range")
	}
	var out bytes.Buffer
	c := config.Config{
		Peers:  []config.Peer{{ID: "n1", Peer: "127.0.0.1:7412"}},
		Client: net.JoinHostPort("127.0.0.1", strconv.Itoa(risky)),
		Admin:  "127.0.0.1:0",
	}
	c.SetDefaults()
	warnEphemeral(&c, slog.New(slog.NewTextHandler(&out, nil)))
	require.Contains(t, out.String(), "--client "+c.Client)
	require.NotContains(t, out.String(), "--peer")
}
