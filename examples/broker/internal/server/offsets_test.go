package server

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/examples/broker/remoting"
)

func TestOffsetsOfAQueueThatCannotBeRead(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.must(remoting.CreateTopic, "", "topic", "orders", "readQueueNums", 1, "writeQueueNums", 2, "perm", permWrite)
	for queue := range 2 {
		about := []any{"consumerGroup", "g", "topic", "orders", "queueId", queue, "commitOffset", 7}
		o.refused(remoting.NoPermission, "can't be read", remoting.PullMessage, "", about...)
		require.Zero(t, o.must(remoting.GetMaxOffset, "", about...).Int("offset"))
		o.must(remoting.UpdateConsumerOffset, "", about...)
		require.EqualValues(t, 7, o.must(remoting.QueryConsumerOffset, "", about...).Int("offset"))
	}
	o.refused(remoting.Illegal, "no queue 2", remoting.GetMaxOffset, "", "topic", "orders", "queueId", 2)
}

func TestSearchForTheUpperBoundary(t *testing.T) {
	t.Parallel()
	o := startOne(t)
	o.must(remoting.CreateTopic, "", "topic", "orders")
	o.sendTagged("orders", "a", "b", "c")
	for timestamp, want := range map[int64]int64{1: 0, math.MaxInt64: 2} {
		found := o.must(remoting.SearchOffsetByTimestamp, "",
			"topic", "orders", "timestamp", timestamp, "boundaryType", "UPPER")
		require.Equal(t, want, found.Int("offset"), timestamp)
	}
}
