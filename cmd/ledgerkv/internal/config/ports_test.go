package config_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
)

// DLedger's peer ports may be anywhere; the others follow from them whatever they are.
func TestPortsThatFollowFromThePeerPort(t *testing.T) {
	t.Parallel()
	for peer, want := range map[string][2]string{
		"10.0.0.1:40911": {"10.0.0.1:50911", "10.0.0.1:60911"},
		"10.0.0.1:45535": {"10.0.0.1:55535", "10.0.0.1:65535"},
		"10.0.0.1:45536": {"10.0.0.1:55536", "10.0.0.1:25536"},
		"10.0.0.1:50911": {"10.0.0.1:60911", "10.0.0.1:30911"},
		"10.0.0.1:65535": {"10.0.0.1:55535", "10.0.0.1:45535"},
	} {
		c := config.Config{ID: "n0", Peers: []config.Peer{{ID: "n0", Peer: peer}}}
		c.SetDefaults()
		require.NoError(t, c.Validate(), peer)
		require.Equal(t, want, [2]string{c.Client, c.Admin}, peer)
		require.Equal(t, want[0], config.ClientOf(peer))
	}
}

func TestReplicasWithTheirOwnPortsGuessNoClientAddress(t *testing.T) {
	c := config.Config{Voters: 3, Peer: "10.0.0.1:7412", Client: ":7411"}
	require.Nil(t, c.ClientRule())
	c.Client = ":17412"
	require.Equal(t, "10.0.0.2:17412", c.ClientRule()("10.0.0.2:7412"))
}
