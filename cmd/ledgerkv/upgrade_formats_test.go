//go:build upgrade

package main

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/kv"
)

// TestOldFormatsUpgradeAndRollBack runs release 0.11 on data in a low entry format. Under load, it replaces one node at
// a time with this program, and then with the release again. No call fails, and nothing is lost.
func TestOldFormatsUpgradeAndRollBack(t *testing.T) {
	t.Parallel()
	require.NotEmpty(t, *released, "run this test with .ci/check upgrade")
	for _, data := range []struct {
		name   string
		format uint32
		// firstLeads makes the first upgraded node raise the format itself. Otherwise it has to ask the release.
		firstLeads bool
	}{
		{"900c330-btree", 1, false},
		{"900c330-pebble", 1, true},
		{"c73c0b5-pebble", 4, false},
		{"5f15072-btree", 7, false},
	} {
		t.Run(data.name, func(t *testing.T) {
			t.Parallel()
			c := startOldFormatCluster(t, data.name)
			c.admin.good("transfer", "--to", "n3")
			require.Equal(t, data.format, c.format("kv"), "the release leaves the format as it is")
			logFormat := c.format("log")
			checkWrites := keepWriting(t, c.client)

			c.replace(1, os.Args[0])
			if data.firstLeads {
				c.admin.good("transfer", "--to", "n1")
			}
			eventually(t, "the store has the base format", func() bool { return c.format("kv") == datadir.BaseFormat })
			c.replace(2, os.Args[0])
			c.replace(3, os.Args[0])
			c.checkReplicas()

			for node := 1; node <= 3; node++ {
				c.replace(node, *released)
			}
			checkWrites()
			c.checkReplicas()
			checkReleasedLog(t, c.client)
			require.Equal(t, logFormat, c.format("log"), "a plain log keeps its format")
		})
	}
}

// TestOldFormatsNameTheMemberThatIsDown upgrades one node while the release leads and the third node is down. That leader
// can't raise the format, so the upgraded node refuses what needs a higher one, without waiting for the third node.
func TestOldFormatsNameTheMemberThatIsDown(t *testing.T) {
	t.Parallel()
	require.NotEmpty(t, *released, "run this test with .ci/check upgrade")
	c := startOldFormatCluster(t, "900c330-btree")
	c.admin.good("transfer", "--to", "n3")
	c.stopNode(1)
	c.admin.good("put", "missed", "by n1") // so that only n3 can win an election
	c.stopNode(2)
	c.startNode(1, os.Args[0])
	c.awaitReady(1)

	upgraded := c.clientOf(1)
	eventually(t, "a lease is refused sooner than a wait for n2 would end", func() bool {
		began := time.Now()
		_, err := upgraded.Grant(patient(t), time.Minute)
		named := errors.Is(err, kv.ErrUnsupported) && strings.Contains(err.Error(), "n2, which is not connected")
		return named && time.Since(began) < 4*time.Second // That wait takes 5 s.
	})

	c.startNode(2, *released)
	eventually(t, "a lease is granted", func() bool {
		_, err := upgraded.Grant(patient(t), time.Minute)
		return err == nil
	})
}

// oldFormatCluster is a releasedCluster whose nodes change their program.
type oldFormatCluster struct {
	releasedCluster
	base   int
	admin  session
	client *client.Client
	nodes  [4]*proc
}

func startOldFormatCluster(t *testing.T, name string) *oldFormatCluster {
	unpacked, base := unpackReleased(t, name)
	c := &oldFormatCluster{releasedCluster: unpacked, base: base, admin: unpacked.session}
	opts := client.Options{Endpoints: strings.Split(c.endpoints, ",")}
	if _, err := os.Stat(filepath.Join(c.dir, "root.token")); err == nil {
		c.admin = c.as("root")
		opts.Token = strings.TrimSpace(c.read("root.token"))
	}
	for node := 1; node <= 3; node++ {
		c.moveToPorts(nodeName(node), base)
		c.startNode(node, *released)
	}
	for node := 1; node <= 3; node++ {
		c.awaitReady(node)
	}
	var err error
	c.client, err = client.Open(opts)
	require.NoError(t, err)
	t.Cleanup(func() { c.client.Close() })
	return c
}

func nodeName(node int) string { return "n" + strconv.Itoa(node) }

// address returns that of a node's port: 1 for clients, 3 for the admin.
func (c *oldFormatCluster) address(node, port int) string {
	return "127.0.0.1:" + strconv.Itoa(c.base+10*node+port)
}

func (c *oldFormatCluster) startNode(node int, program string) {
	dir := filepath.Join(c.dir, "data", nodeName(node))
	c.nodes[node] = startCommand(c.t, exec.Command(program, "server", "--dir", dir))
}

func (c *oldFormatCluster) awaitReady(node int) {
	c.nodes[node].line(c.t, nodeName(node)+" pid=")
	eventually(c.t, nodeName(node)+" is ready", func() bool {
		_, text := page(c.t, c.address(node, 3), "/readyz")
		return text == "ok\n"
	})
}

// clientOf returns a client that reaches only one node, which therefore forwards its writes.
func (c *oldFormatCluster) clientOf(node int) *client.Client {
	only := c.address(node, 1)
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		if address != only {
			return nil, syscall.ECONNREFUSED
		}
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	opened, err := client.Open(client.Options{Endpoints: []string{only}, Dial: dial})
	require.NoError(c.t, err)
	c.t.Cleanup(func() { opened.Close() })
	return opened
}

func (c *oldFormatCluster) stopNode(node int) {
	c.nodes[node].signal(c.t, syscall.SIGTERM)
	require.Zero(c.t, c.nodes[node].end(c.t))
}

// replace restarts a node with another program.
func (c *oldFormatCluster) replace(node int, program string) {
	c.stopNode(node)
	c.startNode(node, program)
	c.awaitReady(node)
}

// format returns the highest active format that a node reports for a group.
func (c *oldFormatCluster) format(group string) uint32 {
	var all struct {
		Groups []struct {
			Name   string
			Format uint32
		}
	}
	require.NoError(c.t, json.Unmarshal([]byte(c.admin.good("format", "-o", "json")), &all))
	for _, g := range all.Groups {
		if g.Name == group {
			return g.Format
		}
	}
	return 0
}

// checkReplicas checks that all replicas are equal, and that they have the keys that the data began with.
func (c *oldFormatCluster) checkReplicas() {
	revision, err := c.client.Put(patient(c.t), []byte("last"), nil)
	require.NoError(c.t, err)
	hashes := map[string]bool{}
	for node := 1; node <= 3; node++ {
		endpoint := c.address(node, 1)
		c.admin.good("get", "last", "--nearest", "--at-least", strconv.FormatInt(int64(revision), 10),
			"--endpoints", endpoint)
		h, err := c.client.HashAt(patient(c.t), endpoint, revision)
		require.NoError(c.t, err)
		hashes[string(h.Hash)] = true
	}
	require.Len(c.t, hashes, 1)

	var before, now struct{ Items []map[string]any }
	require.NoError(c.t, json.Unmarshal([]byte(c.read("range.json")), &before))
	require.NoError(c.t, json.Unmarshal([]byte(c.admin.good("range", "--from", "", "-o", "json")), &now))
	require.NotEmpty(c.t, before.Items)
	require.Subset(c.t, now.Items, before.Items)
}
