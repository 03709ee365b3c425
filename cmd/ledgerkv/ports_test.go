package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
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
		"--peer", fmt.Sprintf("host-a:%d", base+12), "--insecure")...)
	p.line(t, "n1 pid=")
	newSession(t, base, 1).good("put", "k", "v")
	peer, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", base+12))
	require.NoError(t, err)
	require.NoError(t, peer.Close())
	for _, port := range []string{"client", "peer"} {
		p.logged(t, `msg="listening on every interface" node=n1 port=`+port)
		p.logged(t, `until TLS is enforced (docs/operations/security.md)" node=n1 port=`+port)
	}
	require.Equal(t, 2, strings.Count(p.errs.String(), "without TLS"), "the admin port is on the loopback interface")
}

func TestAnAddressToListenOnNeedsNoHost(t *testing.T) {
	t.Parallel()
	check := func(dir string, flags ...string) result {
		return run(append([]string{"server", "--check", "--insecure", "--dir", dir}, flags...)...)
	}
	for _, more := range [][]string{
		{"--id", "n1"},
		{"--peers", "n1=host-a:7412,n2=host-b:7412"},
		{"--id", "n1", "--seeds", "orders.internal:7412", "--voters", "3", "--allow-join"},
	} {
		want := check(t.TempDir(), append(more, "--client", "0.0.0.0:7411", "--peer", "0.0.0.0:7412",
			"--admin", "0.0.0.0:7413", "--etcd", "0.0.0.0:2379")...)
		require.Zero(t, want.status, want.err)
		require.Equal(t, want, check(t.TempDir(), append(more, "--client", ":7411", "--peer", ":7412",
			"--admin", ":7413", "--etcd", ":2379")...))
		dir := t.TempDir()
		settings := `{"client": ":7411", "peer": ":7412", "admin": ":7413", "etcd": ":2379"}`
		require.NoError(t, os.WriteFile(filepath.Join(dir, "config.json"), []byte(settings), 0o600))
		require.Equal(t, want, check(dir, more...))
	}
	for _, dialed := range [][]string{
		{"--seeds", ":7412"}, {"--peers", "n1=:7412"}, {"--etcd", ":2379", "--etcd-advertise", ":2379"},
	} {
		require.Contains(t, check(t.TempDir(), dialed...).err, "expected host:port", dialed)
	}
}
