package listen_test

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/base/listen"
)

// from is a connection from an address.
type from struct {
	net.Conn
	address string
}

func (f from) RemoteAddr() net.Addr {
	a, _ := net.ResolveTCPAddr("tcp", f.address)
	return a
}

// TestOneHostLeavesRoomForOthers, whatever it does; all together get no more than there is.
func TestOneHostLeavesRoomForOthers(t *testing.T) {
	q := listen.NewQuota(8)
	var greedy []func()
	for range 20 {
		if leave := q.Enter(from{nil, "10.0.0.1:1000"}); leave != nil {
			greedy = append(greedy, leave)
		}
	}
	require.Len(t, greedy, 6)
	require.NotNil(t, q.Enter(from{nil, "10.0.0.2:1000"}))
	require.NotNil(t, q.Enter(from{nil, "[fd00::1]:1000"}))
	require.Nil(t, q.Enter(from{nil, "10.0.0.3:1000"}), "all are taken")
	greedy[0]()
	greedy[0]()
	require.NotNil(t, q.Enter(from{nil, "10.0.0.3:1000"}))
	require.Nil(t, q.Enter(from{nil, "10.0.0.4:1000"}), "one was given back, once")
}
