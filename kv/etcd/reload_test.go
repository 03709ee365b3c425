package etcd

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/server"
)

func TestReloadNamesChangedSettingsOfFrontends(t *testing.T) {
	t.Parallel()
	own := server.PortOptions{Client: "127.0.0.1:0"}
	port := PortOptions{Address: "127.0.0.1:0"}
	configure := func(_ int, opts *kv.HostOptions) {
		opts.Frontends = []kv.Frontend{server.Frontend(own), Frontend(port)}
	}
	host := kvtest.NewWith(t, 1, kvtest.Options{Configure: configure}).Host(0)
	own.MemoryBudget = 1 << 30
	own.Version = "next"
	port.Limits.MaxTxnOps = 7
	for range 2 {
		opts := host.Options()
		configure(0, &opts)
		restart, err := host.Reload(opts)
		require.NoError(t, err)
		require.Equal(t, []string{"Frontends[0].Version", "Frontends[1].Limits.MaxTxnOps"}, restart)
	}
}
