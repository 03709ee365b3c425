package main

import (
	"archive/zip"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/internal/harness/tier"
	"github.com/ledgerkv/ledgerkv/kv"
)

// releasedCluster is a cluster that runs on files which a released commit wrote. Each archive in
// testdata/released has the directories of three nodes (data), a backup (backup.lkv), and the output
// of `range --from "" -o json` (range.json). The Pebble clusters were stopped, the others killed.
type releasedCluster struct {
	session
	dir string
}

// unpackReleased returns a cluster that has not started, and the base of its ports.
func unpackReleased(t *testing.T, name string) (releasedCluster, int) {
	archive, err := zip.OpenReader(filepath.Join("testdata", "released", name+".zip"))
	require.NoError(t, err)
	defer archive.Close()
	base := freeBase(t)
	c := releasedCluster{session: newSession(t, base, 3), dir: t.TempDir()}
	require.NoError(t, os.CopyFS(c.dir, archive))
	return c, base
}

func startReleased(t *testing.T, name string) releasedCluster {
	c, base := unpackReleased(t, name)
	for _, node := range []string{"n1", "n2", "n3"} {
		dir := c.moveToPorts(node, base)
		r := run("ledger", "verify", dir)
		require.Zero(t, r.status, "%s%s", r.out, r.err)
		start(t, "server", "--dir", dir)
	}
	return c
}

// moveToPorts changes the addresses in a node's configuration, and returns its directory.
func (c releasedCluster) moveToPorts(node string, base int) string {
	var ports []string
	for offset := 11; offset <= 33; offset++ {
		ports = append(ports, fmt.Sprintf(":%d", 27400+offset), fmt.Sprintf(":%d", base+offset))
	}
	dir := filepath.Join(c.dir, "data", node)
	config := strings.NewReplacer(ports...).Replace(c.read("data", node, "config.json"))
	require.NoError(c.t, os.WriteFile(filepath.Join(dir, "config.json"), []byte(config), 0o600))
	return dir
}

func (c releasedCluster) read(path ...string) string {
	content, err := os.ReadFile(filepath.Join(c.dir, filepath.Join(path...)))
	require.NoError(c.t, err)
	return string(content)
}

// as returns a session that uses one of the archive's tokens.
func (c releasedCluster) as(user string) session {
	s := c.session
	s.flags = []string{"--token-file", filepath.Join(c.dir, user+".token")}
	return s
}

func TestDataOfReleasedCommitsOpens(t *testing.T) {
	t.Parallel()
	for _, name := range tier.Pick([]string{"6eff4b1-pebble"}, []string{
		"900c330-btree", "900c330-pebble", "c73c0b5-btree", "c73c0b5-pebble", "5f15072-btree", "5f15072-pebble",
		"4583a7c-btree", "4583a7c-pebble", "7f3f550-btree", "7f3f550-pebble", "81d5824-btree", "81d5824-pebble",
		"c569e0b-btree", "c569e0b-pebble", "6eff4b1-btree", "6eff4b1-pebble",
	}) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startReleased(t, name)
			s, token := c.session, ""
			if !strings.HasPrefix(name, "900c330") {
				s, token = c.as("root"), strings.TrimSpace(c.read("root.token"))
				c.checkUsers()
			}
			for endpoint := range strings.SplitSeq(c.endpoints, ",") {
				got := s.good("range", "--from", "", "-o", "json", "--nearest", "--endpoints", endpoint)
				require.JSONEq(t, c.read("range.json"), got, endpoint)
			}
			remote, err := client.Open(client.Options{Endpoints: strings.Split(c.endpoints, ","), Token: token})
			require.NoError(t, err)
			defer remote.Close()
			checkReleasedLog(t, remote)
			if token != "" {
				checkReleasedLease(t, remote)
			}
			var last struct{ Revision int }
			require.NoError(t, json.Unmarshal([]byte(c.read("range.json")), &last))
			require.Equal(t, fmt.Sprintln("revision", last.Revision+1), s.good("put", "new", "key"))
			commit, engine, _ := strings.Cut(name, "-")
			hasCatalog := !slices.Contains([]string{"900c330", "c73c0b5", "5f15072"}, commit)
			if hasCatalog {
				c.checkCatalog()
			}
			if commit == "5f15072" || hasCatalog {
				c.checkStreams()
				c.checkOwners()
				c.checkArchive(engine)
			}
			c.checkBackup()
		})
	}
	for _, name := range tier.Pick([]string{"e3f7470-btree"}, []string{"e3f7470-btree", "e3f7470-pebble"}) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			checkRestartInPlace(t, name)
		})
	}
	for _, name := range tier.Pick([]string{"b0cc290-btree-killed"}, []string{
		"b0cc290-btree-killed", "b0cc290-btree-postponed", "b0cc290-btree-waiting", "b0cc290-pebble-closed",
	}) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			checkRestoredCluster(t, name)
		})
	}
	for name, engine := range map[string]kv.EngineKind{"e821115-btree-closed": kv.BTree, "e821115-pebble-killed": kv.Pebble} {
		t.Run("replaced/"+name, func(t *testing.T) {
			t.Parallel()
			checkReplacedStore(t, name, engine)
		})
	}
	for _, name := range tier.Pick([]string{"e821115-pebble-killed"}, []string{
		"e821115-pebble-closed", "e821115-pebble-killed",
	}) {
		t.Run("history/"+name, func(t *testing.T) {
			t.Parallel()
			checkPastRevisions(t, name)
		})
	}
}

func (c releasedCluster) checkUsers() {
	root, reader := c.as("root"), c.as("reader")
	require.Equal(c.t, "queues=2", reader.good("get", "topics/t1"))
	require.Equal(c.t, cli.ExitFailed, reader.run("get", "outer").status)
	require.Equal(c.t, cli.ExitFailed, c.run("get", "topics/t1").status)
	require.Contains(c.t, root.good("quota", "list"), "topics/")
}

// checkCatalog checks the cluster's ID, a store that was created at run time, and one that was dropped.
func (c releasedCluster) checkCatalog() {
	root := c.as("root")
	require.Contains(c.t, root.good("status"), "cluster ID "+c.read("cluster-id"))
	require.Equal(c.t, "gold", root.good("get", "--group", "acme", "plan"))
	require.NotContains(c.t, root.good("group", "list"), "gone")
}

func checkReleasedLease(t *testing.T, c *client.Client) {
	item, err := c.Get(patient(t), []byte("workers/a"))
	require.NoError(t, err)
	require.NotZero(t, item.Lease)
	require.NoError(t, c.KeepAlive(patient(t), item.Lease))
}

func checkReleasedLog(t *testing.T, c *client.Client) {
	follower := c.Log("log").Follow(client.FollowOptions{From: 1})
	defer follower.Close()
	for i := 1; i <= 40; i++ {
		record, err := follower.Next(patient(t))
		require.NoError(t, err)
		require.Equal(t, fmt.Sprintf("message %d", i), string(record.Body))
	}
}

// checkBackup restores the archive's backup into a new cluster, and compares keys and values.
func (c releasedCluster) checkBackup() {
	m := &members{session: session{t: c.t}, dir: c.t.TempDir(), base: freeBase(c.t)}
	m.server(1, "n1")
	s := session{t: c.t, endpoints: m.port(1, 1)}
	s.good("restore", filepath.Join(c.dir, "backup.lkv"))
	if _, err := os.Stat(filepath.Join(c.dir, "root.token")); err == nil {
		s.flags = c.as("root").flags
	}
	type item struct {
		Key, Value string
		Base64     string `json:"value_base64"`
	}
	var want, got struct{ Items []item }
	require.NoError(c.t, json.Unmarshal([]byte(c.read("range.json")), &want))
	require.NoError(c.t, json.Unmarshal([]byte(s.good("range", "--from", "", "-o", "json")), &got))
	// The new cluster lacks the streams, so their consumers must start anew.
	want.Items = slices.DeleteFunc(want.Items, func(i item) bool { return strings.HasPrefix(i.Key, "@consumers/") })
	require.Equal(c.t, want, got)
}
