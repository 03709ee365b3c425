package main

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestANameThatLeadsNowhere: a pod's name may not exist yet when its node starts. Clients and peers
// come in all the same, and the log says why they can.
func TestANameThatLeadsNowhere(t *testing.T) {
	t.Parallel()
	base := freeBase(t)
	p := start(t, alone(t.TempDir(), base, "--client", fmt.Sprintf("host-a:%d", base+11),
		"--peer", fmt.Sprintf("host-a:%d", base+12))...)
	p.line(t, "n1 pid=")
	newSession(t, base, 1).good("put", "k", "v")
	peer, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", base+12))
	require.NoError(t, err)
	require.NoError(t, peer.Close())
	for _, port := range []string{"client", "peer"} {
		p.logged(t, `msg="listening on every interface" node=n1 port=`+port)
		p.logged(t, `until then keep it on a private network" node=n1 port=`+port)
	}
	require.Equal(t, 2, strings.Count(p.errs.String(), "without TLS"), "the admin port is on the loopback interface")
}
