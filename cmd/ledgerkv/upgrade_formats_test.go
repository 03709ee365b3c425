//go:build upgrade

package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/internal/cluster/datadir"
	"github.com/ledgerkv/ledgerkv/kv/model"
)

// TestOldFormatsAreRaisedAndRollBack starts this program on data in a low entry format. Under load, it replaces one
// node at a time with the previous release, and then with this program again. No call fails, and nothing is lost.
func TestOldFormatsAreRaisedAndRollBack(t *testing.T) {
	t.Parallel()
	require.NotEmpty(t, *released, "run this test with .ci/check upgrade")
	// Their stores have the formats 1, 1, 4 and 7.
	for _, name := range []string{"900c330-btree", "900c330-pebble", "c73c0b5-pebble", "5f15072-btree"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startOldFormatCluster(t, name)
			eventually(t, "the store has the base format", func() bool { return c.format("kv") == datadir.BaseFormat })
			logFormat := c.format("log")
			require.Less(t, logFormat, uint32(datadir.BaseFormat), "a plain log is not raised")
			checkWrites := keepWriting(t, c.client)

			for _, program := range []string{*released, os.Args[0]} {
				for node := 1; node <= 3; node++ {
					c.replace(node, program)
				}
				c.checkReplicas()
			}
			checkWrites()
			checkReleasedLog(t, c.client)
			require.Equal(t, logFormat, c.format("log"), "a plain log keeps its format")
		})
	}
}

// TestOldFormatsGetPacksOnRequest raises an upgraded store to the format that has packs. The previous release's undo
// must then fail, because it would replay the log without their puts.
func TestOldFormatsGetPacksOnRequest(t *testing.T) {
	t.Parallel()
	require.NotEmpty(t, *released, "run this test with .ci/check upgrade")
	c := startOldFormatCluster(t, "900c330-pebble")
	const callers, rounds = 64, 20
	putTogether := func() {
		var all sync.WaitGroup
		for i := range callers {
			all.Go(func() {
				for range rounds {
					_, err := c.client.Put(patient(t), []byte("packed/"+strconv.Itoa(i)), nil)
					assert.NoError(t, err)
				}
			})
		}
		all.Wait()
	}
	putTogether()
	require.EqualValues(t, datadir.BaseFormat, c.format("kv"), "packing never raises the format")
	c.admin.good("format", "raise")
	putTogether()
	undo := []string{"undo", "packed/", "--overwrite", "--time", time.Now().Format(time.RFC3339Nano)}

	out, err := exec.Command(*released, append(undo, "--endpoints", c.endpoints)...).CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(out), "unknown format")
	c.admin.good(undo...)
	page, err := c.client.Range(patient(t), model.RangeOptions{Prefix: []byte("packed/")})
	require.NoError(t, err)
	require.Len(t, page.Items, callers)
	for _, item := range page.Items {
		require.EqualValues(t, 2*rounds, item.Version, "an undo to the present changes nothing")
	}
	c.checkReplicas()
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
		c.startNode(node, os.Args[0])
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
