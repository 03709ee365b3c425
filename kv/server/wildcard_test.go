package server_test

import (
	"encoding/json"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/kv/server"
)

func TestTheStatusShowsNoWildcardAddress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, _ := newCluster(t, 3).leader("kv")
		s, err := server.New(server.Options{
			Node: n.node, Groups: []server.Group{{ID: 1, Name: "kv", Group: n.node.Group("kv")}},
			Members: []server.Member{{ID: n.id, Peer: "0.0.0.0:7412", Client: "[::]:7411", Admin: ":7413"}},
			Etcd:    "0.0.0.0:2379", Metrics: n.metrics, Logger: silent,
		})
		require.NoError(t, err)
		defer s.Close()
		status := s.Report(t.Context())
		require.Regexp(t, `.:7411$`, status.Client)
		text, err := json.Marshal(status)
		require.NoError(t, err)
		require.NotRegexp(t, `:"(0\.0\.0\.0|\[::\]|):\d`, string(text))
	})
}
