package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// checkRestoredCluster opens the directories and the archive of four nodes of 0.11, which have placed groups, lost
// their disks, and restored themselves. The variants "postponed" and "waiting" were killed during that restore. The
// others went on to restore two groups as copies, and to drop the store "gone" right after a write.
func checkRestoredCluster(t *testing.T, name string) {
	c, base := unpackReleased(t, filepath.Join("restored", name))
	archive := filepath.Join(c.dir, "archive")
	succeed(t, "backup", "verify", archive)
	c.startRestored(base, archive)

	list := c.groupList()
	var groups strings.Builder
	for line := range strings.Lines(c.read("expected", "groups")) {
		var fields []any
		require.NoError(t, json.Unmarshal([]byte(line), &fields))
		g := list[fields[0].(string)]
		fmt.Fprintf(&groups, "[%q,%d,%t,%d,%d]\n", g.Name, g.ID, g.Log, g.Replicas, g.KeepHistory)
	}
	require.Equal(t, strings.ReplaceAll(c.read("expected", "groups"), "null", "0"), groups.String())
	require.Len(t, list, strings.Count(groups.String(), "\n"))
	require.Equal(t, c.read("expected", "tenant"), storeContent(c.session, "tenant"))
	require.Equal(t, c.read("expected", "events"), firstEntries(c.session, "events", 10))

	if _, copied := list["copy"]; copied {
		require.Equal(t, c.read("expected", "copy"), storeContent(c.session, "copy"))
		require.Equal(t, c.read("expected", "events-copy"), firstEntries(c.session, "events-copy", 10))
		c.good("group", "restore", "gone")
		earlier := strings.TrimSpace(c.read("expected", "time"))
		c.good("group", "restore", "earlier", "--from", "tenant", "--time", earlier)
		require.Equal(t, "5\n", c.good("range", "key", "--group", "earlier", "--count-only"))
	}
	require.Equal(t, c.read("expected", "gone"), storeContent(c.session, "gone"))
	c.good("put", "--group", "tenant", "new", "key")
}

// startRestored starts the four nodes on the test's ports, and waits until they are ready.
func (c releasedCluster) startRestored(base int, archive string) {
	firstPorts := []int{base + 10, base + 20, base + 30, base}
	changes := []string{`"/archive"`, fmt.Sprintf("%q", archive)}
	for node, first := range firstPorts {
		for port := 1; port <= 3; port++ {
			changes = append(changes, fmt.Sprintf(":%d", 22660+10*node+port), fmt.Sprintf(":%d", first+port))
		}
	}
	for _, node := range []string{"n1", "n2", "n3", "n4"} {
		config := strings.NewReplacer(changes...).Replace(c.read(node, "config.json"))
		require.NoError(c.t, os.WriteFile(filepath.Join(c.dir, node, "config.json"), []byte(config), 0o600))
		start(c.t, "server", "--dir", filepath.Join(c.dir, node))
	}
	for _, first := range firstPorts {
		url := fmt.Sprintf("http://127.0.0.1:%d/readyz", first+3)
		eventually(c.t, url+" succeeds", func() bool {
			r, err := http.Get(url)
			if err != nil {
				return false
			}
			r.Body.Close()
			return r.StatusCode == http.StatusOK
		})
	}
}

// storeContent returns a store's keys, leases, messages and quotas, in the form of the files in expected.
func storeContent(s session, store string) string {
	var content strings.Builder
	var page struct {
		Items []struct {
			Key, Value string
			Revision   int64 `json:"mod_revision"`
		}
	}
	require.NoError(s.t, json.Unmarshal([]byte(s.good("range", "--group", store, "--from", "", "-o", "json")), &page))
	for _, item := range page.Items {
		fmt.Fprintf(&content, "[%q,%q,%d]\n", item.Key, item.Value, item.Revision)
	}

	for line := range strings.Lines(s.good("lease", "list", "--group", store)) {
		if strings.Contains(line, "87600h0m0s") { // The others are those of sessions.
			fmt.Fprintln(&content, "lease", strings.Fields(line)[0])
		}
	}

	out := s.good("stream", "tail", "orders", "--group", store, "--all", "--follow=false", "-o", "json")
	for decoder := json.NewDecoder(strings.NewReader(out)); decoder.More(); {
		var message struct {
			Offset int
			Body   string
		}
		require.NoError(s.t, decoder.Decode(&message))
		fmt.Fprintf(&content, "[%d,%q]\n", message.Offset, message.Body)
	}

	var list struct {
		Quotas []struct {
			Prefix  string
			MaxKeys int `json:"max_keys"`
		}
	}
	require.NoError(s.t, json.Unmarshal([]byte(s.good("quota", "list", "--group", store, "-o", "json")), &list))
	var quotas []string
	for _, quota := range list.Quotas {
		quotas = append(quotas, fmt.Sprintf("[%q,%d]", quota.Prefix, quota.MaxKeys))
	}
	fmt.Fprintf(&content, "[%s]\n", strings.Join(quotas, ","))
	return content.String()
}
