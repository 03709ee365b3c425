package links

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/node/config"
	"github.com/ledgerkv/ledgerkv/internal/node/nodetest"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/node/model"
)

// listening is a transport that listens somewhere.
type listening struct {
	nodetest.Transport
	at string
}

func (l *listening) Addr() string { return l.at }

// A node that has moved keeps its entry in Peers, and one that listens everywhere is nowhere else
// than there.
func TestWhereANodeSaysThatItIs(t *testing.T) {
	for _, c := range []struct{ listen, peers, addr, want string }{
		{"host-e:7412", "host-a:7412", "10.0.0.5:7412", "host-e:7412"},
		{"127.0.0.1:2", "127.0.0.1:1", "127.0.0.1:2", "127.0.0.1:2"},
		{"127.0.0.1:2", "host-a:7412", "127.0.0.1:2", "host-a:7412"},
		{"0.0.0.0:7412", "host-a:7412", "[::]:7412", "host-a:7412"},
		{"0.0.0.0:7412", "0.0.0.0:7412", "[::]:7412", "0.0.0.0:7412"},
		{"[::]:0", "", "[::]:4711", "[::]:4711"},
	} {
		opts := config.Options{ID: "n1", Listen: c.listen,
			Peers: []model.Peer{{ID: "n2", Address: "host-b:7412"}, {ID: "n1", Address: c.peers}}}
		p := &Links{node: &process.Process{Opts: opts}, Transport: &listening{at: c.addr}}
		require.Equal(t, c.want, p.Address())
	}
}
