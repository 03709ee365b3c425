package clients

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestJavaAllocatesByMachineRoom: a consumer gets the messages of its own room, also after a failover.
func TestJavaAllocatesByMachineRoom(t *testing.T) {
	const clusterName = "shop@杭州"
	east := startClusterWith(t, []string{"brokerClusterName=" + clusterName, "brokerName=east@broker-a"},
		"n0.conf", "n1.conf", "n2.conf")
	west := &cluster{t: t, names: east.names,
		extra: []string{"brokerClusterName=" + clusterName, "brokerName=west@broker-a"}}
	west.startBrokers("broker-a.conf")
	j := east.startJVM("-Dfile.encoding=UTF-8")
	const bothRooms = `(?s)east@broker-a.*west@broker-a`
	j.awaitAdmin(bothRooms, "clusterList")
	j.admin("updateTopic", "-c", clusterName, "-t", "orders", "-r", "1", "-w", "1")
	j.awaitAdmin(bothRooms, "topicStatus", "-t", "orders")
	j.call("Rooms.send", "before")

	east.master().stop(syscall.SIGKILL)
	east.master()
	j.awaitAdmin(bothRooms, "topicStatus", "-t", "orders")
	j.call("Rooms.send", "after")
	require.Equal(t, "east@broker-a:after east@broker-a:before", j.call("Rooms.receive", "east", "2"))
	require.Equal(t, "west@broker-a:after west@broker-a:before", j.call("Rooms.receive", "west", "2"))

	assert.Contains(t, j.admin("consumerProgress", "-g", "billing-east"), "east@broker-a")
	assert.Contains(t, j.admin("topicStatus", "-t", "east@broker-a"), "east@broker-a")
	assert.Contains(t, j.admin("statsAll"), "orders")
}
