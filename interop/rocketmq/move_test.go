//go:build move

package clients

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// listOf does what jq does in the recipe: it turns a table in an exported file into a list in a new
// file, and returns that file's path. edit may be nil.
func listOf(t *testing.T, exported, table string, edit func(map[string]any)) string {
	t.Helper()
	text, err := os.ReadFile(exported)
	require.NoError(t, err)
	var file map[string]json.RawMessage
	require.NoError(t, json.Unmarshal(text, &file))
	var entries map[string]map[string]any
	require.NoError(t, json.Unmarshal(file[table], &entries))
	var list []map[string]any
	for _, entry := range entries {
		if edit != nil {
			edit(entry)
		}
		list = append(list, entry)
	}
	text, err = json.Marshal(list)
	require.NoError(t, err)
	path := filepath.Join(t.TempDir(), "list.json")
	require.NoError(t, os.WriteFile(path, text, 0o600))
	return path
}

// TestMoveFromRocketMQ follows "Move the data" in docs/guides/rocketmq.md under load.
func TestMoveFromRocketMQ(t *testing.T) {
	c, old := startRocketMQ(t)
	j := c.startJVM("-Drocketmq.client.rebalance.waitInterval=300", "-Drocketmq.client.rebalance.minInterval=100")
	j.admin("updateTopic", "-b", old, "-t", "orders", "-r", "2", "-w", "2", "-a", "+message.type=NORMAL")
	j.admin("updateSubGroup", "-b", old, "-g", "billing", "-r", "1000")
	j.awaitAdmin(`broker-a`, "topicRoute", "-t", "orders")
	j.call("Move.start")
	j.awaitCall("broker-a", "Move.destination")

	c.extra = []string{"brokerPermission=4"}
	c.startBrokers("broker-b.conf")
	ours, dir := c.master().address, t.TempDir()
	topics := filepath.Join(dir, "topic.json")
	j.admin("exportMetadata", "-b", old, "-t", "-f", dir)
	j.admin("exportMetadata", "-b", old, "-g", "-f", dir)
	j.admin("updateSubGroupList", "-b", ours,
		"-f", listOf(t, filepath.Join(dir, "subscriptionGroup.json"), "subscriptionGroupTable", nil))
	j.admin("updateTopicList", "-b", ours, "-f", listOf(t, topics, "topicConfigTable", nil))
	j.awaitAdmin(`(orders +broker-b +[01] +0 +0 +[\da-f]+[.:].*\n){2}`, "consumerProgress", "-g", "billing", "-s", "true")
	require.Regexp(t, `(?s)broker-b.*retryMaxTimes += +1000`, j.admin("getConsumerConfig", "-g", "billing"))
	require.Equal(t, "broker-a", j.call("Move.destination"))

	j.admin("updateBrokerConfig", "-b", ours, "-k", "brokerPermission", "-v", "6")
	j.admin("updateBrokerConfig", "-b", old, "-k", "autoCreateTopicEnable", "-v", "false")
	j.admin("updateTopicList", "-b", old, "-f", listOf(t, topics, "topicConfigTable", func(topic map[string]any) {
		topic["perm"] = 4
		delete(topic, "attributes")
	}))
	j.awaitCall("broker-b", "Move.destination")
	j.call("Move.stop")
	j.awaitCall("[]", "Move.missing")
	j.awaitAdmin(`Diff Total: 0\n`, "consumerProgress", "-g", "billing")

	// RocketMQ's name server keeps a wiped permission through registrations, and forgets a deleted topic.
	j.admin("wipeWritePerm", "-b", "broker-b")
	j.admin("updateBrokerConfig", "-b", ours, "-k", "maxMessageSize", "-v", "1000") // registers again
	require.NotContains(t, j.admin("topicRoute", "-t", "orders"), `"perm":6`)
	j.admin("deleteTopic", "-c", "DefaultCluster", "-t", "orders")
	j.admin("updateBrokerConfig", "-b", ours, "-k", "maxMessageSize", "-v", "2000")
	require.NotRegexp(t, `(?m)^orders$`, j.admin("topicList"))
}
