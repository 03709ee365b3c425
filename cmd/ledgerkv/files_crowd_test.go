//go:build long

package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
)

// crowd opens 400 connections to the client port of each of three nodes, and 200 to the admin port,
// and calls between 40 times. leave closes them. A node closes a silent connection after seconds, so
// they come in waves that each exceed its limit, however long between takes.
func crowd(t *testing.T, base int, between func(i int)) (leave func()) {
	t.Helper()
	const wave = 200
	var all []net.Conn
	leave = func() {
		for _, conn := range all {
			conn.Close()
		}
		all = nil
	}
	t.Cleanup(leave)
	for i := range 400 {
		for node := 1; node <= 3; node++ {
			ports := []int{1}
			if i%2 == 0 {
				ports = append(ports, 3)
			}
			for _, port := range ports {
				conn, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", base+10*node+port))
				require.NoError(t, err)
				all = append(all, conn)
			}
		}
		if i%wave == wave-1 {
			for j := range wave / 10 {
				between(i + j)
			}
		}
	}
	return leave
}

// TestManyClientsLeaveFilesToTheDisk: processes that may open 256 files get 400 connections each.
// Writes continue on every replica, because the client port and the admin port refuse the excess
// connections, with the reason.
func TestManyClientsLeaveFilesToTheDisk(t *testing.T) {
	t.Parallel()
	base, dir := freeBase(t), t.TempDir()
	var peers, clients, endpoints []string
	for i := 1; i <= 3; i++ {
		peers = append(peers, fmt.Sprintf("n%d=127.0.0.1:%d", i, base+10*i+2))
		clients = append(clients, fmt.Sprintf("n%d=127.0.0.1:%d", i, base+10*i+1))
		endpoints = append(endpoints, fmt.Sprintf("127.0.0.1:%d", base+10*i+1))
	}
	var nodes []*proc
	for i := 1; i <= 3; i++ {
		nodes = append(nodes, startLimited(t, "server", "--dir", filepath.Join(dir, fmt.Sprint(i)),
			"--id", fmt.Sprintf("n%d", i),
			"--peers", strings.Join(peers, ","), "--clients", strings.Join(clients, ","),
			"--client", endpoints[i-1], "--admin", fmt.Sprintf("127.0.0.1:%d", base+10*i+3)))
	}
	c, err := client.Open(client.Options{Endpoints: endpoints})
	require.NoError(t, err)
	defer c.Close()
	put := func(key string, bytes int) {
		t.Helper()
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		_, err := c.Put(ctx, []byte(key), make([]byte, bytes))
		require.NoError(t, err)
	}
	put("before", 1)
	leave := crowd(t, base, func(i int) { put(fmt.Sprint("k", i), 300_000) }) // the store needs new files
	for i, n := range nodes {
		admin := fmt.Sprintf("127.0.0.1:%d", base+10*(i+1)+3)
		eventually(t, "the node is ready, and says whom it refused", func() bool {
			r, err := http.Get("http://" + admin + "/readyz")
			if err != nil {
				return false
			}
			r.Body.Close()
			return r.StatusCode == http.StatusOK
		})
		n.logged(t, "the open file limit is low")
		require.NotContains(t, n.errs.String(), "too many open files")
	}
	leave()
	for i := range nodes {
		eventually(t, "the metrics are there again, and count the refusals", func() bool {
			_, metrics := page(t, fmt.Sprintf("127.0.0.1:%d", base+10*(i+1)+3), "/metrics")
			return strings.Contains(metrics, "process_max_fds 256\n") &&
				!strings.Contains(metrics, "ledgerkv_client_connections_refused_total 0\n")
		})
	}
	status, err := c.Status(context.Background())
	require.NoError(t, err)
	for _, n := range status {
		for _, g := range n.Groups {
			require.Empty(t, g.Problem, "%s", n.ID)
		}
	}
}
