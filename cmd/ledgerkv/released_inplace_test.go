package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// checkRestartInPlace opens an archive of 0.10, which has four nodes with Voters and restarts_in_place. n4 has stopped
// after 10 writes to each group, and the others after 15. The files in expected have a JSON array for each entry or key.
func checkRestartInPlace(t *testing.T, name string) {
	c, base := unpackReleased(t, filepath.Join("in-place", name))
	var ports []string
	for node, first := range []int{base + 10, base + 20, base + 30, base} {
		for port := 1; port <= 3; port++ {
			ports = append(ports, fmt.Sprintf(":%d", 23910+10*node+port), fmt.Sprintf(":%d", first+port))
		}
	}
	startNode := func(node string) {
		dir := filepath.Join(c.dir, "data", node)
		config := strings.NewReplacer(ports...).Replace(c.read("data", node, "config.json"))
		require.NoError(t, os.WriteFile(filepath.Join(dir, "config.json"), []byte(config), 0o600))
		r := run("ledger", "verify", dir)
		require.Zero(t, r.status, "%s%s", r.out, r.err)
		start(t, "server", "--dir", dir)
	}
	logs := []string{"log", "everywhere", "placed"}

	// Without a majority, only the file APPLIED tells n4 how far its logs can be read.
	startNode("n4")
	n4 := session{t: t, endpoints: fmt.Sprintf("127.0.0.1:%d", base+1)}
	for _, log := range logs {
		require.Equal(t, c.read("expected", "n4-"+log), firstEntries(n4, log, 10))
	}

	for _, node := range []string{"n1", "n2", "n3"} {
		startNode(node)
	}
	for _, log := range logs {
		require.Equal(t, c.read("expected", log), firstEntries(c.session, log, 15))
		require.Equal(t, c.read("expected", log), firstEntries(n4, log, 15))
	}
	var page struct {
		Items []struct {
			Key, Value string
			Revision   int `json:"mod_revision"`
		}
	}
	require.NoError(t, json.Unmarshal([]byte(n4.good("range", "--group", "tenant", "--from", "", "-o", "json")), &page))
	var keys strings.Builder
	for _, item := range page.Items {
		fmt.Fprintf(&keys, "[%q,%q,%d]\n", item.Key, item.Value, item.Revision)
	}
	require.Equal(t, c.read("expected", "keys"), keys.String())
	require.Equal(t, "revision 16\n", c.good("put", "--group", "tenant", "new", "key"))
}

// firstEntries returns the indexes and bodies of a log's first entries, in the form of the files in expected.
func firstEntries(s session, log string, count int) string {
	out := s.good("log", "tail", "--group", log, "--from", "1", "--count", strconv.Itoa(count), "-o", "json")
	var entries strings.Builder
	for decoder := json.NewDecoder(strings.NewReader(out)); decoder.More(); {
		var entry struct {
			Index int
			Body  string
		}
		require.NoError(s.t, decoder.Decode(&entry))
		fmt.Fprintf(&entries, "[%d,%q]\n", entry.Index, entry.Body)
	}
	return entries.String()
}
