//go:build upgrade

package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
)

var (
	releasedOrders = flag.String("released-orders", "", "testdata/orders, built with the library of that release")
	currentOrders  = flag.String("orders", "", "testdata/orders, built with this library")
)

// ordersPerRound are enough for snapshots and trims with shortLogConfig.
const (
	ordersPerRound = 60
	shortLogConfig = `{"timings": {"election": "2s"}, "groups": [
		{"id": 1, "name": "kv", "kind": "kv", "segment_size": 65536, "keep_bytes": 1, "snapshot_every_entries": 20},
		{"id": 2, "name": "log", "kind": "log", "segment_size": 65536}]}`
)

// TestRollback upgrades a whole cluster and its service, takes both back to the release, and upgrades them again.
// Each version reads the tables, streams and snapshots that the other has written.
func TestRollback(t *testing.T) {
	t.Parallel()
	require.NotContains(t, []string{*released, *releasedOrders, *currentOrders}, "",
		"run this test with .ci/check upgrade")
	for _, engine := range []string{"btree", "pebble"} {
		t.Run(engine, func(t *testing.T) {
			t.Parallel()
			d := newDeployment(t, engine)
			d.placeOrders(*releasedOrders)

			d.upgrade()
			d.awaitCatalog(3)
			d.placeOrders(*currentOrders)

			d.rollBackAfterCrashes()
			d.placeOrders(*releasedOrders)

			d.upgrade()
			d.placeOrders(*currentOrders)
		})
	}
}

// deployment is three nodes whose program changes.
type deployment struct {
	*members
	engine string
	nodes  map[int]*proc
	orders int
}

func newDeployment(t *testing.T, engine string) *deployment {
	m := &members{session: session{t: t}, dir: t.TempDir(), base: freeBase(t), program: *released}
	m.endpoints = strings.Join([]string{m.port(1, 1), m.port(2, 1), m.port(3, 1)}, ",")
	d := &deployment{members: m, engine: engine, nodes: map[int]*proc{}}
	for i := 1; i <= 3; i++ {
		dir := filepath.Join(m.dir, m.name(i))
		require.NoError(t, os.Mkdir(dir, 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "config.json"), []byte(shortLogConfig), 0o600))
		d.startNode(i)
	}
	m.good("put", "k", "v")
	return d
}

func (d *deployment) startNode(i int) {
	d.nodes[i] = d.server(i, d.name(i), append(d.initial(), "--engine", d.engine)...)
}

// upgrade restarts one node at a time with this program. The last one is killed, so that the program also has to
// recover the other version's journal.
func (d *deployment) upgrade() {
	d.program = ""
	for i, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGTERM, syscall.SIGKILL} {
		node := i + 1
		d.stopNode(node, signal)
		d.restartNode(node)
	}
}

// rollBackAfterCrashes kills two nodes, and starts one with the release. That has to serve without the other, so it
// must not take its directory for an old copy. The remaining node goes back after a clean stop.
func (d *deployment) rollBackAfterCrashes() {
	d.program = *released
	d.stopNode(3, syscall.SIGKILL)
	d.stopNode(2, syscall.SIGKILL)
	d.restartNode(2)
	d.good("put", "k", "with two nodes")
	d.restartNode(3)
	d.stopNode(1, syscall.SIGTERM)
	d.restartNode(1)
}

func (d *deployment) stopNode(node int, signal syscall.Signal) {
	d.nodes[node].signal(d.t, signal)
	d.nodes[node].end(d.t)
}

// restartNode starts a node, and waits until it is ready.
func (d *deployment) restartNode(node int) {
	d.startNode(node)
	d.nodes[node].line(d.t, d.name(node)+" pid=")
	eventually(d.t, d.name(node)+" is ready", func() bool {
		_, text := page(d.t, d.port(node, 3), "/readyz")
		return text == "ok\n"
	})
}

// placeOrders has a service check all orders and add more. Every node then has a new snapshot and the same state.
func (d *deployment) placeOrders(service string) {
	before := d.snapshots("*")
	out, err := exec.CommandContext(patient(d.t), service, "-endpoints", d.endpoints,
		"-from", fmt.Sprint(d.orders), "-to", fmt.Sprint(d.orders+ordersPerRound)).CombinedOutput()
	require.NoError(d.t, err, "%s: %s", service, out)
	d.orders += ordersPerRound

	isNew := func(file string) bool { return !slices.Contains(before, file) }
	for i := 1; i <= 3; i++ {
		eventually(d.t, d.name(i)+" has a new snapshot", func() bool {
			return slices.ContainsFunc(d.snapshots(d.name(i)), isNew)
		})
	}
	c, err := client.Open(client.Options{Endpoints: strings.Split(d.endpoints, ",")})
	require.NoError(d.t, err)
	defer c.Close()
	d.sameState(c, 1, 2, 3)
}

// snapshots returns the finished snapshot files of the nodes that match a pattern.
func (d *deployment) snapshots(nodes string) []string {
	files, err := filepath.Glob(filepath.Join(d.dir, nodes, "groups", "*", "images", "*.img"))
	require.NoError(d.t, err)
	return files
}
